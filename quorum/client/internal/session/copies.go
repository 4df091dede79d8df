package session

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
)

// FindCopy chooses the member for a stale read, without a leader. It calls describe for the bootstrap
// servers and the members that they name, and returns the connection with the best description. Once
// it has one, it waits only briefly for the others. The caller closes the connection.
func FindCopy[T any](ctx context.Context, q *Requester, describe func(*Conn) (T, error), isBetter func(a, b T) bool) (*Conn, T, error) {
	type result struct {
		conn        *Conn
		description T
		members     map[int32]string
		err         error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, asked := make(chan result), map[string]bool{}
	ask := func(address string) {
		if asked[address] {
			return
		}
		asked[address] = true
		go func() {
			var r result
			r.conn, r.err = q.askForCopy(ctx, address, func(k *Conn) (err error) {
				r.members = k.first.members
				r.description, err = describe(k)
				return err
			})
			results <- r
		}()
	}
	for _, address := range q.session.addresses() {
		ask(address)
	}

	var best result
	var failures failure.Attempts
	for done := 0; done < len(asked); done++ { //nolint:intrange // ask adds to asked
		r := <-results
		for _, address := range r.members {
			ask(address)
		}
		switch {
		case r.err != nil:
			failures.Add(r.err)
		case best.conn == nil:
			best = r
			time.AfterFunc(StallAfter, cancel)
		case isBetter(r.description, best.description):
			q.session.release(best.conn)
			best = r
		default:
			q.session.release(r.conn)
		}
	}

	if best.conn == nil {
		slices.Sort(failures)
		return nil, best.description, failures.Join("no member has a usable copy")
	}
	return best.conn, best.description, nil
}

// askForCopy returns a connection to the address, on which f has succeeded.
func (q *Requester) askForCopy(ctx context.Context, address string, f func(*Conn) error) (*Conn, error) {
	limited, cancel := context.WithTimeoutCause(ctx, q.session.settings.Timeout, failure.ErrSilent)
	defer cancel()
	k, err := q.acquire(limited, address, forCopy)
	if err != nil {
		return nil, err
	}

	err = k.during(ctx, func() error { return cmp.Or(f(k), ctx.Err()) })
	if err == nil && k.broken {
		err = failure.WithAddress(address, failure.ErrSilent)
	}
	if err != nil {
		q.session.release(k)
		return nil, err
	}
	return k, nil
}
