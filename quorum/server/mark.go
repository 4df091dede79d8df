package server

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Cluster ids are copied, and addresses lead astray. A follower that came so to the leader of another quorum would go on with
// that one's log behind its own, for offsets and epochs are counted alike. So it shows a batch that it knows to be committed.
//
// Static voters would also vote for those of the other quorum, and follow its leader. So both ends of a new connection show such
// a batch. The end that has committed more can compare, and closes the connection before any request goes over it.

// markEvery is how often a member takes a newer batch for that. An old one does, too, until the leader has cleaned it away.
const markEvery = 10 * time.Second

// newestMark is the last batch that was committed, as of a moment ago.
func (l *Loop) newestMark() wire.Fingerprint {
	if l.now() >= l.nextMark || l.mark.Next == 0 {
		l.nextMark = l.now().Add(markEvery)
		if m := l.committedMark(); m.Next > 0 {
			l.mark = m
		}
	}
	return l.mark
}

func (s *server) committedMark() wire.Fingerprint {
	m, _ := s.markAt(s.dir.Log.Committed())
	return m
}

// foreign reports whether the other end of a new connection has committed another batch than this member at one offset. A copy of
// this directory is let in, so that it learns what it is.
func (s *server) foreign(who *wire.Introduction, address string) bool {
	self := s.codecs.controller.Self
	if who.ClusterID != self.ClusterID || who.Key == self.Key || who.Fingerprint.Next > s.dir.Log.Committed() {
		return false
	}
	if here, there := s.markAt(who.Fingerprint.Next); !there || here == who.Fingerprint {
		return false
	}
	s.logForeign(address)
	return true
}

func (s *server) logForeign(address string) {
	if s.foreignLog.allow(s.now()) {
		s.Log.Error("Refused a member of another quorum that has this cluster id: look at its bootstrap servers and initial controllers, and give each quorum an id of its own",
			"peer", address)
	}
}

// contradicts reports whether the own log has something else where a member knows a batch to be committed. What is not here
// contradicts nothing: the core looks at where logs end. Nor does what a leader may still cut off this log.
func (l *Loop) contradicts(m wire.Fingerprint) bool {
	if m.Next > l.dir.Log.End() || !l.leads && m.Next > l.dir.Log.Committed() {
		return false
	}
	here, there := l.markAt(m.Next)
	return there && here != m
}

// markAt reads the batch that ends before an offset. It is zero if none ends there, and there is false if that cannot be told.
func (s *server) markAt(next int64) (m wire.Fingerprint, there bool) {
	if next <= s.dir.Log.Start() {
		return m, false
	}
	raw, err := s.dir.Log.Read(nil, next-1, 1, next)
	if err != nil {
		return m, false // the log says itself what is wrong with it
	}
	for b, err := range record.All(raw) {
		if err == nil {
			m = wire.Fingerprint{Next: next, CRC: b.CRC}
		}
		break
	}
	return m, true
}
