package filesync

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

const (
	notifyBackoffMin = 100 * time.Millisecond
	notifyBackoffMax = 5 * time.Second
)

// notifyEach sends a notification after each change. A program that is slow or down does not delay the files.
func (s *syncer) notifyEach(ctx context.Context, changes <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-changes:
			_ = s.notify(ctx) // it fails only when ctx ends
		}
	}
}

// notify posts to the URL until that succeeds or ctx ends.
func (s *syncer) notify(ctx context.Context) error {
	var first error
	for backoff := notifyBackoffMin; ; backoff = min(2*backoff, notifyBackoffMax) {
		err := s.post(ctx)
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
		s.health.notifyFailed()
		sleep.For(ctx, backoff)
	}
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
