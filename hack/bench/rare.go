package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/netlab"
	quorumclient "github.com/kraft-operator/kraft-operator/quorum/client"
)

// These scenarios time writes that are too rare to keep a connection busy.
const (
	commandScenario  = "rare=command"
	commandRoundTrip = 40 * time.Millisecond
	idlePause        = 45 * time.Second
	rareWrites       = 3 * voters
)

var (
	fastest   = unit("min-ms")
	deleteP50 = unit("delete-p50-ms")
	appendP50 = unit("append-p50-ms")
)

// commandSystem is a system with a program that writes or deletes one key and exits.
type commandSystem interface {
	// keyCommand returns a command line that knows only the address of m. The words are "put KEY VALUE"
	// or "delete KEY".
	keyCommand(c *cluster, m *member, words ...string) []string
}

func (q quorum) keyCommand(c *cluster, m *member, words ...string) []string {
	return slices.Concat([]string{q.program}, words, []string{"--bootstrap-server", m.Client, "--command-config", passwordProperties(c)})
}

// distantCommands times whole processes. Each begins at the next voter, as through a Service.
// Ours reads a key before it deletes it, so no command of ours needs more round trips than that.
func distantCommands(ctx context.Context, c *cluster) (figures, error) {
	if err := c.addHosts(ctx); err != nil {
		return nil, err
	}
	if _, err := c.up(ctx, earlyElection); err != nil {
		return nil, err
	}
	if err := c.setLine(ctx, netlab.Line{RoundTrip: commandRoundTrip}); err != nil {
		return nil, err
	}
	pause(ctx, 2*time.Second) // until each of our voters knows the others' addresses

	putTimes, deleteTimes := make([]float64, rareWrites), make([]float64, rareWrites)
	for i := range rareWrites {
		var putErr, deleteErr error
		putTimes[i], putErr = timeCommand(ctx, c, c.members[i%voters], "put", "flag", fmt.Sprint(i))
		deleteTimes[i], deleteErr = timeCommand(ctx, c, c.members[i%voters], "delete", "flag")
		if err := errors.Join(putErr, deleteErr); err != nil {
			return nil, err
		}
	}
	return figures{p50: quantile(putTimes, 0.5), fastest: quantile(putTimes, 0), deleteP50: quantile(deleteTimes, 0.5)}, nil
}

// timeCommand returns the milliseconds from a command's start to its exit.
func timeCommand(ctx context.Context, c *cluster, first *member, words ...string) (float64, error) {
	args := c.system.(commandSystem).keyCommand(c, first, words...)
	began := now()
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput() //nolint:gosec // the program that the user wants measured
	if err != nil {
		return 0, fmt.Errorf("%s: %w: %s", args[0], err, bytes.TrimSpace(out))
	}
	return milliseconds(now() - began), nil
}

// writesAfterPause gives each write its own client, so that all of them share one pause. Ours has two
// observers, to which a Table moves while it does not write.
//
// A Table also reads its write back. So half of the clients are Logs, which only wait for the
// acknowledgement, as all of etcd's do.
func writesAfterPause(ctx context.Context, c *cluster) (figures, error) {
	leader, err := c.up(ctx, earlyElection)
	if err != nil {
		return nil, err
	}
	_, ours := c.system.(quorum)
	if ours {
		if err := c.addObservers(ctx, 2); err != nil {
			return nil, err
		}
	}

	w := usual(1, 1)
	w.tables = true
	b := w.newBatch()
	clients := make([]client, 2*rareWrites)
	for i := range clients {
		if ours && i >= rareWrites {
			clients[i], err = openLog(c, leader)
		} else {
			clients[i], err = c.system.connect(c, leader, w)
		}
		if err != nil {
			return nil, err
		}
		defer clients[i].close()
		if err := clients[i].put(ctx, b); err != nil {
			return nil, err
		}
	}
	if !pause(ctx, idlePause) {
		return nil, context.Cause(ctx)
	}

	times := make([]float64, len(clients))
	for i, each := range clients {
		began := now()
		if err := each.put(ctx, b); err != nil {
			return nil, err
		}
		times[i] = milliseconds(now() - began)
		pause(ctx, 100*time.Millisecond) // until the members are idle again
	}
	putTimes, appendTimes := times[:rareWrites], times[rareWrites:]
	return figures{p50: quantile(putTimes, 0.5), fastest: quantile(putTimes, 0), appendP50: quantile(appendTimes, 0.5)}, nil
}

// logClient writes with Log.Append.
type logClient struct{ log *quorumclient.Log }

func openLog(c *cluster, leader *member) (client, error) {
	own := &quorumclient.Client{Security: c.credentials.password}
	log, err := own.OpenLog([]string{leader.Client}, quorumclient.FromEarliest)
	return logClient{log: log}, err
}

func (c logClient) put(ctx context.Context, b batch) error {
	for key, value := range b.records() {
		if _, err := c.log.Append(ctx, key, value); err != nil {
			return err
		}
	}
	return nil
}

func (c logClient) close() { c.log.Close() }
