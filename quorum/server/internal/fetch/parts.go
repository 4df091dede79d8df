package fetch

import (
	"github.com/kraft-operator/kraft-operator/quorum/internal/keyfilter"
	"github.com/kraft-operator/kraft-operator/quorum/server/internal/schedule"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A part is a response that does not end its Fetch, so that a small change costs a Table no new
// request (ADR 43). Whatever does not suit a part ends the Fetch. A reader that asks again gets
// many commits in one response, which is cheaper when the log, the member or the link is busy.
const (
	// partBytesMax limits all parts of one Fetch to what one response may have without a turn.
	partBytesMax = schedule.SmallBytes
	// partBytesMin is the least that a part counts for. A reader of many tiny commits would otherwise
	// get a packet for each, however far it is behind.
	partBytesMin = 1 << 10
)

// suitsPart reports whether the result of a scan may be sent as a part. end is the high watermark
// that the scan has seen.
func (s *Service) suitsPart(p *poll, found scanned, end int64) bool {
	size := len(found.records.Bytes)
	if size == 0 || size > p.partBytesLeft {
		return false
	}

	fromLog := found.snapshot.End == 0
	// A later commit means that the log grows faster than this member serves its readers.
	reachesEnd := found.Next >= max(end, s.member.View().TopicEnd)
	return fromLog && reachesEnd && s.member.Now() < p.deadline && !s.polls.isEager(p)
}

// sendPart reports whether it has sent a response as a part.
func (s *Service) sendPart(p *poll, resp *wire.ClientFetchResponse, records []byte) bool {
	request := *p.Request.Request
	request.Correlation = wire.PartCorrelation
	frame := s.lastResponse.Encode(p.Codec, &request, resp, records)

	p.partBytesLeft -= max(frame.Len(), partBytesMin)
	return p.partBytesLeft >= 0 && p.Responder.SendPart(frame)
}

// waitAfterPart continues a poll as if its reader had asked again from a position.
func (s *Service) waitAfterPart(p *poll, position keyfilter.Position) {
	p.ticket.Release()
	p.position = position
	p.from = position.Next
	p.end = position.Next
	if !s.waitInTail(p) {
		s.startScan(p)
	}
}
