package remote

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

// This file has what the commands share that keep running, such as sync, serve and apply --watch.

// sidecarGCPercent trades CPU time for memory, which every Pod with the sidecar must reserve.
const sidecarGCPercent = 40

// useSidecarGC applies sidecarGCPercent, unless the user has set GOGC.
func (r *remote) useSidecarGC() (restore func()) {
	if _, set := r.env.LookupEnv("GOGC"); set {
		return func() {}
	}
	previous := debug.SetGCPercent(sidecarGCPercent)
	return func() { debug.SetGCPercent(previous) }
}

func (r *remote) logger(form program.Output, level slog.Level) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if form == program.AsJSON {
		return slog.New(slog.NewJSONHandler(r.env.Stderr, options))
	}
	return slog.New(slog.NewTextHandler(r.env.Stderr, options))
}

// listenForHealth opens the address of --health. It returns nil if that is empty.
func (r *remote) listenForHealth(ctx context.Context, address string) (net.Listener, error) {
	if address == "" {
		return nil, nil
	}
	listener, err := r.env.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--health %s: %w", address, err)
	}
	return listener, nil
}
