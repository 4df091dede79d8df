package remote

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const distantRoundTrip = 40 * time.Millisecond

// distantHost runs commands far from a quorum whose members are near each other.
type distantHost struct {
	t     *testing.T
	q     *memquorum.Quorum
	login string // the flag with the password
	dial  func(ctx context.Context, network, address string) (net.Conn, error)

	mu     sync.Mutex
	dialed []string
}

// startDistant starts a quorum with observers, TLS, and so much data that a sidecar would not load at a voter.
func startDistant(t *testing.T) *distantHost {
	q := memquorum.Start(t, memquorum.Options{Voters: 3, Observers: 2, TLS: true, Net: memnet.New(50 * time.Microsecond)})
	ip := q.Net.AddHost("laptop")
	for _, m := range q.Members {
		q.Net.SetDelay(ip, m.IP, distantRoundTrip/2)
	}
	h := &distantHost{t: t, q: q, login: "--command-config=" + clientProperties(t, q, memquorum.Password), dial: q.Net.DialFrom(ip)}

	random := make([]byte, 512<<10)
	rand.Read(random)
	printed(t, q, hex.EncodeToString(random), "put", "other/large", "--value-file=-", h.login)
	time.Sleep(8 * time.Second) // until the observers get readers
	return h
}

// run runs a command that knows only one member, and returns the addresses that it has dialed.
func (h *distantHost) run(ctx context.Context, first *memquorum.Member, args ...string) []string {
	var stderr strings.Builder
	env := &Env{
		Args:  append(args, h.login, "--bootstrap-server", first.Address(config.Client)),
		Stdin: strings.NewReader("app/k\tnew\n"), Stdout: io.Discard, Stderr: &stderr, FS: vfs.OS,
		LookupEnv: func(string) (string, bool) { return "", false },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			h.mu.Lock()
			h.dialed = append(h.dialed, address)
			h.mu.Unlock()
			time.Sleep(distantRoundTrip / 2) // the network's own dial takes only one way
			return h.dial(ctx, network, address)
		},
	}
	root := &cobra.Command{Use: "quorum", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(Commands(env)...)
	if code := program.Run(ctx, env, root); code != 0 && ctx.Err() == nil {
		h.t.Errorf("quorum %s: code %d: %s", strings.Join(args, " "), code, &stderr)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	dialed := h.dialed
	h.dialed = nil
	return dialed
}

// A connection takes four round trips: TCP, TLS, and two for the login.
func TestRoundTripsOfEachCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startDistant(t)
		q, leader := h.q, h.q.Leader()
		const unchanged, changed = "app/k\told\n", "app/k\tnew\n"

		for _, test := range []struct {
			command             string
			atLeader, elsewhere int
			connections         int
			leaves              string
		}{
			{command: "get app/k", atLeader: 6, elsewhere: 6, connections: 1, leaves: unchanged},
			{command: "list app/", atLeader: 6, elsewhere: 6, connections: 1, leaves: unchanged},
			{command: "delete app/k --dry-run", atLeader: 6, elsewhere: 6, connections: 1, leaves: unchanged},
			{command: "apply DIR --prefix=app/ --dry-run", atLeader: 6, elsewhere: 6, connections: 1, leaves: unchanged},
			{command: "put app/k new", atLeader: 5, elsewhere: 9, connections: 2, leaves: changed},
			{command: "append", atLeader: 5, elsewhere: 9, connections: 2, leaves: changed},
			{command: "put app/k new --if-value=old", atLeader: 9, elsewhere: 9, connections: 2, leaves: changed},
			{command: "apply DIR --prefix=app/", atLeader: 9, elsewhere: 9, connections: 2, leaves: changed},
			{command: "delete app/k", atLeader: 9, elsewhere: 9, connections: 2},
			{command: "delete app/k --if-value=old", atLeader: 9, elsewhere: 9, connections: 2},
			{command: "delete app/ --prefix", atLeader: 9, elsewhere: 9, connections: 2},
		} {
			args := strings.Fields(strings.Replace(test.command, "DIR", directory(t, "k=new"), 1))
			for _, first := range []*memquorum.Member{leader, q.Members[(leader.ID+1)%3], q.Members[3]} {
				printed(t, q, "", "put", "app/k", "old", h.login)
				time.Sleep(time.Second)

				began := time.Now()
				dialed := h.run(t.Context(), first, args...)
				trips, most := int(time.Since(began)/distantRoundTrip), test.elsewhere
				if first == leader {
					most = test.atLeader
				}
				if trips > most || len(dialed) > test.connections {
					t.Errorf("%s at %s, while %s leads, takes %d round trips and dials %v; want at most %d and %d connections",
						test.command, first.Host, leader.Host, trips, dialed, most, test.connections)
				}
				if got := printed(t, q, "", "list", "app/", h.login); got != test.leaves {
					t.Errorf("%s at %s leaves %q, want %q", test.command, first.Host, got, test.leaves)
				}
			}
		}
	})
}

// A fleet may run it, and must not load at a voter.
func TestAWatchMovesToAnObserverAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startDistant(t)
		leader, observers := h.q.Leader(), h.q.Addresses(config.Client)[3:]
		for _, first := range []*memquorum.Member{leader, h.q.Members[(leader.ID+1)%3]} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second) // it opens its standby later
			dialed := h.run(ctx, first, "watch", "app/")
			cancel()
			if !slices.Contains(observers, dialed[len(dialed)-1]) {
				t.Errorf("a watch that begins at %s dials %v, want one of %v last", first.Host, dialed, observers)
			}
		}
	})
}
