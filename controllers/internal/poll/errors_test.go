package poll

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
)

func TestAPollSaysWhyAMemberDidNotRespond(t *testing.T) {
	for want, dial := range map[string]func(context.Context) error{
		"127.0.0.1:8080: does not answer in time": func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		},
		// The local port differs in every poll, so it would cause a write of the status each time.
		"127.0.0.1:8080: connection reset by peer": func(context.Context) error {
			return &net.OpError{Op: "read", Source: &net.TCPAddr{Port: 40123}, Err: syscall.ECONNRESET}
		},
		`127.0.0.1:8080: Get "http://127.0.0.1:8080/v1/status": a\x1bb`: func(context.Context) error { return errors.New("a\x1bb") },
	} {
		synctest.Test(t, func(t *testing.T) {
			a := NewAdmin(func(ctx context.Context, _, _ string) (net.Conn, error) { return nil, dial(ctx) })
			if _, errs := a.Look(t.Context(), []Target{{NodeID: 2, IP: "127.0.0.1"}}); errs[2] != want {
				t.Errorf("got %q, want %q", errs[2], want)
			}
		})
	}
}
