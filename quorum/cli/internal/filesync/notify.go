package filesync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// The pause after a notification. The minimum bounds how often the program reloads.
const (
	notifyPauseMin = time.Second
	notifyPauseMax = 5 * time.Second
)

// notifyEach sends a notification after each change. A program that is slow or down does not delay the files.
func (s *syncer) notifyEach(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.changes:
			_ = s.notify(ctx) // it fails only when ctx ends
			sleep.For(ctx, notifyPauseMin)
		}
	}
}

// notify posts to the URL until that succeeds or ctx ends. Another change ends a long pause, because it may be the fix.
func (s *syncer) notify(ctx context.Context) error {
	var first error
	for pause := notifyPauseMin; ; pause = min(2*pause, notifyPauseMax) {
		err := s.announce(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return cmp.Or(first, err)
		}
		if first == nil {
			first = err
			s.Log.Warn("The notification failed; retrying", "err", err)
		}
		sleep.For(ctx, notifyPauseMin)
		select {
		case <-ctx.Done():
		case <-s.changes:
		case <-time.After(pause - notifyPauseMin):
		}
	}
}

// announce posts once, and records the outcome for the files that were there when it began.
func (s *syncer) announce(ctx context.Context) error {
	select {
	case <-s.changes: // this notification covers it
	default:
	}
	before := s.health.get()
	err := s.post(ctx)
	s.health.update(func(now *state) {
		if err != nil {
			now.notifyErr = fmt.Errorf("the program has not accepted the files: %w", err)
			now.notifyErrors++
			return
		}
		now.notifyErr, now.confirmed, now.accepted = nil, before.announcements, before.Origin
	})
	return err
}

func (s *syncer) post(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.NotifyURL, nil)
	if err != nil {
		return err
	}
	c := http.Client{
		Timeout:   s.Timeout,
		Transport: &http.Transport{DialContext: s.Dial, DisableKeepAlives: true},
		// A redirect would turn the POST into a GET, whose success says nothing about a reload.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := c.Do(request)
	if err != nil {
		return errors.Unwrap(err) // without the URL, which may contain a token
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return errors.New("the response is " + response.Status)
	}
	return nil
}
