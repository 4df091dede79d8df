package session

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// recordResult records what the response to a write or a Fetch says about the quorum.
func (c *monitoredConn) recordResult(resp kmsg.Response) {
	m := c.monitor.Load()
	if m == nil {
		return
	}
	var code int16
	var message *string
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				code, message = p.ErrorCode, p.ErrorMessage
			}
		}
		if failure.IsRejection(failure.Check(code, message)) {
			// The batch's caller gets a rejection. It must not become the reason for another call's timeout.
			code = 0
		}
		m.Attempted(code == 0)
		c.session.setLeaderless(raft.ErrorCode(code) == raft.NotLeaderOrFollower)
		if code == 0 {
			c.session.wrote()
		}
	case *kmsg.InitProducerIDResponse:
		code = r.ErrorCode
		if raft.ErrorCode(code) == raft.ClusterAuthorization {
			message = new(failure.NeedsAppender)
		}
	case *kmsg.FetchResponse:
		if r.ErrorCode == 0 && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
			c.session.proven.Store(true)
		}
		return
	default:
		return
	}
	m.Responded(resp.Key(), responseError(c.dialed, code, message))
}
