package keyhttp

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/sidecar"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

const (
	// maxSilence is how long a Table may be out of contact before its waiting reads fail. It outlasts an
	// election.
	maxSilence = 10 * time.Second
	// checkInterval is the time between two checks of a Table's status.
	checkInterval = time.Second
)

var errOneCopy = errors.New("no leader responds, so the keys are one member's copy")

// store is the Table of one prefix, with the reads that wait for its changes.
type store struct {
	prefix   string
	table    *client.Table
	timeout  time.Duration // Options.Timeout
	loadedAt time.Time
	waiters  *waiters
	stopping <-chan struct{} // closed when the waiting reads must return
}

// contact tells how current a state of the Table is.
func (s *store) contact(status client.TableStatus) sidecar.Contact {
	c := sidecar.Contact{Last: s.loadedAt}.Next(status, maxSilence, s.table.Trouble)
	if c.Err == nil && status.Stale {
		c.Err = errOneCopy
	}
	c.Err = withAdvice(c.Err)
	return c
}

// signalChanges wakes the waiters of each changed key, until ctx ends.
func (s *store) signalChanges(ctx context.Context) {
	for ctx.Err() == nil {
		for event, err := range s.table.Watch(ctx) {
			switch {
			case err != nil: // the Watch may end, and reportContact tells the waiters
			case event.Kind == client.EventLoaded: // a key may have been deleted before this Watch began
				s.waiters.allChanged()
			default:
				s.waiters.keyChanged(event.Key)
			}
		}
		s.awaitRecovery(ctx)
	}
}

// awaitRecovery waits until the Table has no error, or ctx ends.
func (s *store) awaitRecovery(ctx context.Context) {
	for view := s.table.View(); view.Status.Err != nil; view = s.table.View() {
		select {
		case <-view.Replaced():
		case <-ctx.Done():
			return
		}
	}
}

// reportContact tells the log and the waiters while the Table cannot follow the quorum, until ctx ends.
func (s *store) reportContact(ctx context.Context, log *slog.Logger) {
	warnings := sidecar.NewWarnings(log)
	for {
		contact := s.contact(s.table.Status())
		warnings.WarnOfContact("Cannot follow the quorum", contact)
		if contact.Err != nil {
			s.waiters.troubled()
		}

		if !sleep.For(ctx, checkInterval) {
			return
		}
	}
}
