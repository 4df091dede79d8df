package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// maxBody limits the size of a response.
const maxBody = 4 << 20

// Status returns one member's own view: GET /v1/status on HEALTH. Address is HOST:PORT or a URL.
func (c *Client) Status(ctx context.Context, address string) (*status.Member, error) {
	var m status.Member
	if err := c.call(ctx, http.MethodGet, address, status.MemberPath, nil, &m, false); err != nil {
		return nil, err
	}
	return &m, nil
}

// Trace returns the latency breakdown of a leader's recent appends: GET /v1/trace on HEALTH. Address
// is HOST:PORT or a URL.
func (c *Client) Trace(ctx context.Context, address string) (*status.Trace, error) {
	var t status.Trace
	if err := c.call(ctx, http.MethodGet, address, status.TracePath, nil, &t, false); err != nil {
		return nil, err
	}
	return &t, nil
}

// Handoff asks the member at an ADMIN address to hand off leadership. If that member is not the
// leader, Handoff follows its redirect. If the parameter here is true, Handoff instead returns the
// redirect as a *status.Problem, like any other rejection.
func (c *Client) Handoff(ctx context.Context, address string, request status.HandoffRequest, here bool) (*status.HandoffAccepted, error) {
	var accepted status.HandoffAccepted
	if err := c.call(ctx, http.MethodPost, address, status.HandoffPath, request, &accepted, !here); err != nil {
		return nil, err
	}
	return &accepted, nil
}

// ChangeVoters asks the leader at this ADMIN address for one change of the voter set, and returns once
// it is committed. A *status.Problem means that the leader rejected it. After any other error the
// change may still take effect.
func (c *Client) ChangeVoters(ctx context.Context, address string, request status.VotersRequest) error {
	return c.call(ctx, http.MethodPost, address, status.VotersPath, request, &status.VotersChanged{}, false)
}

// graceForGap is how long AwaitHandoff waits, after a handoff has ended, for the old leader to report
// the write gap: the time in which no append was possible. The successor can measure only a part of
// that gap.
const graceForGap = 500 * time.Millisecond

// AwaitHandoff polls the members at these HEALTH addresses (the old leader and its possible
// successors) until one reports that the accepted handoff has ended. It calls the function seen, if
// not nil, for each new phase. If the context ends first, AwaitHandoff returns an error and the last
// state that it saw, if any.
func (c *Client) AwaitHandoff(ctx context.Context, accepted *status.HandoffAccepted, health []string, seen func(status.Handoff)) (*status.Handoff, error) {
	var last *status.Handoff
	var ended time.Time
	for {
		for _, m := range c.Look(ctx, health) {
			if m == nil || m.Handoff == nil || !sameHandoff(m.Handoff, accepted) || last != nil && progress(*m.Handoff) <= progress(*last) {
				continue
			}
			if seen != nil && (last == nil || last.Phase != m.Handoff.Phase) {
				seen(*m.Handoff)
			}
			last = m.Handoff
			if last.Done() && ended.IsZero() {
				ended = time.Now()
			}
		}
		done := last != nil && last.Done()
		if done && (last.Phase != status.Succeeded || last.WriteGap > 0 && last.MeasuredBy == oldLeader || time.Since(ended) > graceForGap) {
			return last, nil
		}
		t := time.NewTimer(5 * time.Millisecond)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			if done {
				return last, nil
			}
			return last, fmt.Errorf("the handoff from node %d to node %d did not end in time", accepted.From, accepted.Target.NodeID)
		}
	}
}

const oldLeader = "old-leader"

// progress ranks a member's report of a handoff. A later phase ranks higher. Within a phase, a report
// with a write gap ranks higher, and highest if the old leader measured it.
func progress(h status.Handoff) int {
	n := 4 * slices.Index([]string{status.Converging, status.Pausing, status.Resigned, status.Succeeded, status.Aborted, status.Failed}, h.Phase)
	if h.WriteGap > 0 {
		n++
	}
	if h.WriteGap > 0 && h.MeasuredBy == oldLeader {
		n++
	}
	return n
}

// sameHandoff reports whether h is the accepted handoff. The old leader knows its id; the successor
// knows only the old leader and its epoch.
func sameHandoff(h *status.Handoff, a *status.HandoffAccepted) bool {
	return h.ID == a.ID && a.ID != "" || h.ID == "" && h.From == a.From && h.FromEpoch == a.Epoch
}

func (c *Client) call(ctx context.Context, method, address, path string, in, out any, follow bool) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	url := strings.TrimSuffix(address, "/")
	if !strings.Contains(url, "://") {
		scheme := "http://"
		if c.Security != nil && path != status.MemberPath && path != status.TracePath {
			scheme = "https://"
		}
		url = scheme + url
	}
	if !strings.HasSuffix(url, path) {
		url += path
	}
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	settings := c.settings()
	h := http.Client{
		// Use one connection per request, because members change their addresses. Dial with the request's
		// context: the one that net/http passes outlives the request, so a TLS handshake with a frozen member
		// would never end.
		Transport: &http.Transport{
			DialContext:        func(_ context.Context, _, address string) (net.Conn, error) { return settings.TCP(ctx, address) },
			DialTLSContext:     func(_ context.Context, _, address string) (net.Conn, error) { return settings.Connect(ctx, address) },
			DisableKeepAlives:  true,
			DisableCompression: true, // a small compressed response could expand to maxBody bytes
		},
	}
	if !follow {
		h.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	resp, err := h.Do(req)
	if err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("%s: %w", address, failure.ErrSilent)
		}
		return failure.WithAddress(address, err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return failure.WithAddress(address, err)
	}
	if tooDense(answer) {
		return fmt.Errorf("the response of %s has too many list entries for its size", url)
	}
	if resp.StatusCode >= 300 {
		problem := &status.Problem{}
		if json.Unmarshal(answer, problem) == nil && problem.Code != "" {
			return fmt.Errorf("%s: %w", resp.Request.URL.Host, problem)
		}
		return fmt.Errorf("%s answers %s", url, resp.Status)
	}
	if err := json.Unmarshal(answer, out); err != nil {
		return fmt.Errorf("response from %s: %w", url, err)
	}
	return nil
}
