package remote

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

// This file has what the commands share that keep running, such as sync and apply --watch.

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
