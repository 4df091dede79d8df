package client

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// probe polls the member at the address for the topology until the context ends, and passes each
// result to report. It implements failover.probe. Its connections bypass the monitor, so that their
// errors are not reported as those of the user's request.
func (q *requester) probe(ctx context.Context, address string, report func(topology)) {
	for began := time.Now(); ; {
		if k, t, err := q.connect(ctx, q.dial, address); err == nil {
			for err == nil {
				report(t)
				err = k.during(ctx, func() (err error) {
					if !sleep.For(ctx, max(probeInterval, backoff(began.Add(probeEagerlyFor)))) {
						return ctx.Err()
					}
					t, err = q.metadata(k)
					return err
				})
			}
			_ = k.Close()
		}
		if !sleep.For(ctx, max(probeInterval, backoff(began))) {
			return
		}
	}
}

// lookup is one search for the leader. All calls that need the leader share it, and it goes on when they give up. So the
// number of connections that it opens does not depend on the number or the deadlines of the callers.
type lookup struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when found and err are set
	found  topology
	err    error
}

// leader returns the known topology, or else the result of a lookup.
func (q *requester) leader(ctx context.Context) (topology, error) {
	if t := q.monitor.failover.topology(); t.leader != "" {
		return t, nil
	}
	l := q.joinLookup(ctx)
	select {
	case <-l.done:
		return l.found, l.err
	case <-ctx.Done():
		return topology{}, ctx.Err()
	}
}

// joinLookup returns the running lookup, or starts one. Lookups back off for as long as no request succeeds.
func (q *requester) joinLookup(ctx context.Context) *lookup {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lookup != nil {
		return q.lookup
	}
	var wait time.Duration
	if q.failingSince.IsZero() {
		q.failingSince = time.Now()
	} else {
		wait = time.Until(q.lookupEnded.Add(backoff(q.failingSince)))
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	if q.closed {
		cancel()
	}
	l := &lookup{cancel: cancel, done: make(chan struct{}), err: ErrClosed}
	q.lookup = l
	go func() {
		defer close(l.done)
		defer cancel()
		if sleep.For(ctx, wait) {
			l.found, l.err = q.findLeader(ctx)
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		q.lookup, q.lookupEnded = nil, time.Now()
	}()
	return l
}

// resetLookups ends the backoff of lookups, after a request has succeeded.
func (q *requester) resetLookups() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.failingSince = time.Time{}
}

// findLeader asks the members until one names a leader. It moves on to the next member when one has failed or is slow,
// without giving up the slow one.
func (q *requester) findLeader(ctx context.Context) (topology, error) {
	f := &q.monitor.failover
	if t := f.topology(); t.leader != "" {
		return t, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	candidates := f.candidates()
	results := make(chan error, len(candidates)) // buffered, so that no goroutine blocks after leader returns
	var failures []error
	for started := 0; len(failures) < len(candidates); {
		var slow <-chan time.Time
		if started < len(candidates) {
			go func(address string) { results <- q.askForLeader(ctx, address) }(candidates[started])
			started++
			slow = time.After(probeInterval)
		}
		select {
		case <-slow:
		case err := <-results:
			if t := f.topology(); t.leader != "" {
				return t, nil
			}
			failures = append(failures, cmp.Or(err, errKnowsNoLeader))
			if errors.Is(err, errKnowsNoLeader) && started == len(candidates) {
				// An election is in progress. Retrying is faster than waiting for the remaining members, which may
				// include the failed leader.
				return topology{}, err
			}
		}
	}
	// Prefer an error that can be retried, so that one misconfigured member does not make the whole lookup
	// fail permanently.
	if i := slices.IndexFunc(failures, func(err error) bool { return !permanent(err) }); i >= 0 {
		return topology{}, failures[i]
	}
	return topology{}, cmp.Or(append(failures, errors.New("there is no bootstrap server"))...)
}

var errKnowsNoLeader = errors.New("knows no leader")

func (q *requester) askForLeader(ctx context.Context, address string) error {
	// The connection reports the topology to the monitor.
	k, t, err := q.connect(ctx, q.dialMonitored, address)
	if err != nil {
		return err
	}
	q.release(k)
	if t.leader == "" {
		return withAddress(address, errKnowsNoLeader)
	}
	return nil
}

var bootstrapService = regexp.MustCompile(`^([^.]+)-bootstrap((\.[^.]+\.svc(\..+)?)?:\d+)$`)

// withPeersService adds the operator's Service NAME-peers for each address of a Service NAME-bootstrap. Members without a
// leader are not ready, so only the former still routes to them.
func withPeersService(addresses []string) []string {
	all := slices.Clone(addresses)
	for _, address := range addresses {
		if peers := bootstrapService.ReplaceAllString(address, "${1}-peers${2}"); !slices.Contains(all, peers) {
			all = append(all, peers)
		}
	}
	return all
}
