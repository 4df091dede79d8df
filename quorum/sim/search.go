package sim

import (
	"cmp"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// search is a client's search for the leader, modelled on Kafka's clients. When responses name
// different leaders, it prefers the one with the newer epoch (KIP-320). It avoids an unresponsive
// member for a while (reconnect.backoff.ms). It does not wait for each dead member in turn, because
// that time would count against the time limit for the quorum's recovery.
type search struct {
	c     *client
	at    int             // index of the presumed leader
	epoch raft.Epoch      // the newest epoch for which a leader was named
	quiet []time.Duration // by member index: the time until which the client avoids that member

	dialed time.Duration   // when all members were dialed last
	absent []time.Duration // by member index: since when dials to the member have failed; 0 if the last one succeeded
}

func newSearch(c *client, at int) search {
	return search{c: c, at: at, quiet: make([]time.Duration, len(c.w.members)), absent: make([]time.Duration, len(c.w.members))}
}

// call sends a request to the presumed leader, and passes the response to the callback then. If there
// is no response, the callback gets nil, and the client avoids that member for twice the time that it
// waited.
func (s *search) call(call clientCall, then func(answer any)) {
	to, asked := s.at, s.c.w.now
	s.c.call(to, call, func(answer any) {
		if answer == nil {
			s.quiet[to] = s.c.w.now + 2*(s.c.w.now-asked)
		}
		then(answer)
	})
}

// redirect switches to the leader that a response names, or to the next member. A nil header means
// that there was no response.
func (s *search) redirect(h *raft.Header) {
	s.dialAll()
	if i := s.named(h); i >= 0 {
		s.at, s.epoch = i, max(s.epoch, h.Epoch)
		return
	}
	s.at = s.next()
}

// named returns the index of the leader that a response names, or -1 if it names no usable leader.
func (s *search) named(h *raft.Header) int {
	if h == nil {
		return -1
	}
	for i, m := range s.c.w.members {
		if m.id == h.Leader && i != s.at && (h.Epoch > s.epoch || (h.Epoch == s.epoch && s.willing(i))) {
			return i
		}
	}
	return -1
}

// dialEvery is how often a client that searches for the leader dials all members. It is also the
// timeout of those dials.
const dialEvery = 500 * time.Millisecond

func (s *search) dialAll() {
	w := s.c.w
	if w.now < s.dialed+dialEvery {
		return
	}
	s.dialed = w.now
	for i, k := range s.c.peers {
		s.absent[i] = cmp.Or(s.absent[i], w.now)
		w.net.dial(k, func(c *conn, _ raft.Failure) {
			if c != nil {
				c.closed, s.absent[i] = true, 0
			}
		})
	}
}

func (s *search) willing(i int) bool {
	now := s.c.w.now
	return now >= s.quiet[i] && (s.absent[i] == 0 || now < s.absent[i]+dialEvery)
}

// next returns the next member, skipping those that are being avoided if possible.
func (s *search) next() int {
	candidates := s.c.w.plan.voters
	if s.c.w.plan.spares > 0 {
		candidates = len(s.c.w.members) // the voters may change, and any member can name the leader
	}
	for step := 1; step <= candidates; step++ { // the current member comes last, and may be the only one that is up
		if i := (s.at + step) % candidates; s.willing(i) {
			return i
		}
	}
	return (s.at + 1) % candidates
}
