package server

import (
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Consumers that catch up can use all of a voter's CPU, and then delay its commits. So while records
// are being committed, a voter limits their total rate to catchUpRate. It allows an initial burst that
// is enough to load a typical table.
const (
	catchUpSize     = 512 << 10 // smaller responses are never delayed: their consumer is near the end of the log
	catchUpRate     = 200 << 20 // bytes per second
	catchUpBurst    = 32 << 20
	catchUpMaxDelay = 250 * time.Millisecond // longest delay of a response; well below the clients' timeouts
	busyFor         = 100 * time.Millisecond // how long the limit applies after each commit
)

// catchUpPace limits the rate of large responses to consumers.
type catchUpPace struct {
	mu        sync.Mutex
	committed int64        // the highest end offset of the topic so far, to detect new commits
	busyUntil raft.Instant // the rate is limited until this time
	paidUntil raft.Instant // when the bytes counted so far will have been sent, at catchUpRate
}

// delay counts a response, and returns how long it must wait.
func (p *catchUpPace) delay(now raft.Instant, committed int64, size int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if committed > p.committed {
		p.committed, p.busyUntil = committed, now.Add(busyFor)
	}
	if size < catchUpSize || now >= p.busyUntil {
		return 0
	}
	const burst = time.Second * catchUpBurst / catchUpRate
	p.paidUntil = min(max(p.paidUntil, now).Add(time.Second*time.Duration(size)/catchUpRate), now.Add(burst+catchUpMaxDelay))
	return max(0, time.Duration(p.paidUntil-now)-burst)
}

// catchUpDelay counts the bytes that were sent or filtered for a consumer, and returns how long its response must wait.
func (s *server) catchUpDelay(size int) time.Duration {
	if v := s.view.Load(); v.IsVoter && size >= catchUpSize {
		return s.catchUps.delay(s.now(), v.TopicEnd, size)
	}
	return 0
}
