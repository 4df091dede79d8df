package filesync

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/sidecar"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// The pause after a notification. The minimum bounds how often a program reloads.
const (
	notifyPauseMin = time.Second
	notifyPauseMax = 5 * time.Second
)

// receiver is the program behind one --notify-url. Each has its own goroutine, so a failure repeats and delays no other's reload.
type receiver struct {
	index   int // in state.receivers
	url     string
	name    string        // its position, host and port; the rest of a URL may be secret
	changes chan struct{} // changes during a notification need only one more, so its capacity is 1
}

// newReceivers skips a URL that is empty or repeated.
func newReceivers(urls []string) []receiver {
	var receivers []receiver
	seen := map[string]bool{"": true}
	for i, raw := range urls {
		if seen[raw] {
			continue
		}
		seen[raw] = true
		name := fmt.Sprint("--notify-url ", i+1)
		if u, err := url.Parse(raw); err == nil {
			port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
			name += " (" + net.JoinHostPort(u.Hostname(), port) + ")"
		}
		receivers = append(receivers, receiver{index: len(receivers), url: raw, name: name, changes: make(chan struct{}, 1)})
	}
	return receivers
}

func (s *syncer) signalChange() {
	for _, r := range s.receivers {
		signal(r.changes)
	}
}

// notifyAll notifies each program once, and returns the errors of those that have not accepted the files when ctx ends.
func (s *syncer) notifyAll(ctx context.Context) error {
	errs := make([]error, len(s.receivers))
	var requests sync.WaitGroup
	for i, r := range s.receivers {
		requests.Go(func() {
			if err := s.notify(ctx, r); err != nil {
				errs[i] = fmt.Errorf("%s: %w", r.name, err)
			}
		})
	}
	requests.Wait()
	return joinInLine(errs)
}

// joinInLine is errors.Join for a message of one line.
func joinInLine(errs []error) (joined error) {
	for _, err := range errs {
		switch {
		case joined == nil:
			joined = err
		case err != nil:
			joined = fmt.Errorf("%w; %w", joined, err)
		}
	}
	return joined
}

// notifyEach sends a notification after each change. A program that is slow or down does not delay the files.
func (s *syncer) notifyEach(ctx context.Context, r receiver) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.changes:
			_ = s.notify(ctx, r) // it fails only when ctx ends
			sleep.For(ctx, notifyPauseMin)
		}
	}
}

// notify posts to the URL until that succeeds or ctx ends. Another change ends a long pause, because it may be the fix.
func (s *syncer) notify(ctx context.Context, r receiver) error {
	var last error
	for pause := notifyPauseMin; ; pause = min(2*pause, notifyPauseMax) {
		err := s.announce(ctx, r)
		if err != nil && ctx.Err() != nil {
			return cmp.Or(last, err) // an interrupted request says less about the program
		}
		if s.WarnOf(sidecar.Series{Message: "The notification failed; retrying", URL: r.name}, err) {
			s.Log.Info("The notification succeeded after failures", "url", r.name)
		}
		if err == nil {
			return nil
		}
		last = err
		sleep.For(ctx, notifyPauseMin)
		select {
		case <-ctx.Done():
		case <-r.changes:
		case <-time.After(pause - notifyPauseMin):
		}
	}
}

// announce posts once, and records the outcome for the files that were there when it began.
func (s *syncer) announce(ctx context.Context, r receiver) error {
	select {
	case <-r.changes: // this notification covers it
	default:
	}
	before := s.health.get()
	err := s.post(ctx, r.url)
	s.health.update(func(now *state) {
		if err != nil {
			now.receivers[r.index].err = fmt.Errorf("the program at %s has not accepted the files: %w", r.name, err)
			now.notifyErrors++
			return
		}
		now.receivers[r.index] = receiverState{confirmed: before.announcements, accepted: before.Origin}
	})
	return err
}
