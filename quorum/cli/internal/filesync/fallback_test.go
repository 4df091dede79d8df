package filesync

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A member that restarts between two refusals must not let a bad rollout go on.
func TestOnlyAnUninterruptedOutageStartsTheFallback(t *testing.T) {
	fallback := t.TempDir()
	if err := os.WriteFile(filepath.Join(fallback, "a"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	const badCertificate, internalError, unrecognizedName tls.AlertError = 42, 80, 112
	for loadErr, want := range map[error]bool{
		client.ErrNoLeader:                           true,
		&client.Error{Code: raft.OffsetNotAvailable}: true,

		client.ErrTooManyKeys: false,
		client.ErrReloading:   false,
		&client.Error{Code: client.CodeTopicAuthorizationFailed}: false,
		&client.Error{Code: raft.UnknownTopicOrPartition}:        false,
		&net.OpError{Op: "remote error", Err: badCertificate}:    false,

		&net.OpError{Op: "remote error", Err: internalError}:    true,
		&net.OpError{Op: "remote error", Err: unrecognizedName}: true,
	} {
		synctest.Test(t, func(t *testing.T) {
			dir, err := keyfiles.Open(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			defer dir.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()

			loads := 0
			Run(ctx, Options{
				Dir: dir, Fallback: fallback, Timeout: 10 * time.Second, Log: slog.New(slog.DiscardHandler),
				Open: func(context.Context, client.Position) (*client.Table, error) {
					loads++
					if loads%5 == 0 {
						return nil, loadErr
					}
					return nil, syscall.ECONNREFUSED
				},
			}, nil)
			if got := dir.Has("a"); got != want {
				t.Errorf("%v: used the fallback: %t, want %t", loadErr, got, want)
			}
		})
	}
}
