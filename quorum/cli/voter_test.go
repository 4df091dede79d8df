package cli

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestVoterCommandsReportEachOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startDev(t)
		q.settled()
		var printed []string
		for _, args := range []string{"voter add --node-id 1000", "voter remove --node-id 0", "describe status"} {
			printed = append(printed, q.run("", append(strings.Fields(args), "--bootstrap-controller", q.controllers)...))
		}
		d := q.describe()
		if len(printed) != 3 || !strings.HasSuffix(printed[0], " is a voter now; voters: 0, 1, 2, 1000\n") || !strings.HasSuffix(printed[1], " is no voter now; voters: 1, 2, 1000\n") {
			t.Errorf("printed %q", printed)
		}
		if len(d.Voters) != 3 || d.Voters[2].NodeID != 1000 || d.LeaderID == 0 {
			t.Errorf("described %+v", d)
		}
		// Repeating a change that is in effect is not an error. An impossible change lists the current voters.
		if got := q.run("", "voter", "add", "--node-id", "1000", "--bootstrap-controller", q.controllers); !strings.Contains(got, " is a voter already; ") {
			t.Errorf("add again printed %q", got)
		}
		var did client.Changed
		if err := json.Unmarshal([]byte(q.run("", "voter", "add", "--node-id", "0", "-o", "json", "--bootstrap-controller", q.controllers)), &did); err != nil || !did.Changed || len(did.Voters) != 4 {
			t.Errorf("add -o json gave %+v, %v", did, err)
		}
		env, _, stderr := world(t, "voter", "remove", "--node-id", "9", "--bootstrap-controller", q.controllers)
		if code := Run(t.Context(), env); code != 1 || stderr.String() != "quorum: remove voter 9: no such voter: expected one of 0, 1, 2, 1000\n" {
			t.Errorf("removing an unknown node: code %d, %s", code, stderr)
		}
		env, _, stderr = world(t, "voter", "add", "--node-id", "9", "--timeout", "300ms", "--bootstrap-controller", q.controllers)
		if code := Run(t.Context(), env); code != 1 || !strings.Contains(stderr.String(), "waiting: node 9 does not fetch") {
			t.Errorf("adding an unknown node: code %d, %s", code, stderr)
		}
	})
}

// The command retries, finds that the change was made, and says so. Running it again also gives a
// clear message.
func TestVoterChangeWhoseAnswerIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startDev(t)
		q.settled()
		run := func(key int16, args ...string) (code int, lost bool, stdout, stderr string) {
			env, out, errs := world(t, append(append([]string{"voter"}, args...), "--bootstrap-controller", q.controllers)...)
			var once atomic.Bool
			env.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := memnet.For(t).Dial(ctx, network, address)
				return &responseDropper{Conn: conn, key: key, once: &once}, err
			}
			code = Run(t.Context(), env)
			return code, once.Load(), out.String(), errs.String()
		}
		const says = ", by an attempt whose response was lost; voters: "
		code, lost, stdout, stderr := run(wire.AddRaftVoter, "add", "--node-id", "1000")
		if code != 0 || !lost || !strings.Contains(stdout, " is a voter now"+says+"0, 1, 2, 1000\n") {
			t.Errorf("add: code %d, lost %v, %s%s", code, lost, stdout, stderr)
		}
		code, lost, stdout, stderr = run(wire.RemoveRaftVoter, "remove", "--node-id", "1000")
		if code != 0 || !lost || !strings.Contains(stdout, " is no voter now"+says+"0, 1, 2\n") {
			t.Errorf("remove: code %d, lost %v, %s%s", code, lost, stdout, stderr)
		}
		q.settled()
		code, lost, _, stderr = run(wire.RemoveRaftVoter, "remove", "--node-id", "1000")
		if code != 1 || lost || stderr != "quorum: remove voter 1000: no such voter: node 1000 is an observer: expected one of 0, 1, 2\n" {
			t.Errorf("removed once more: code %d, lost %v, %s", code, lost, stderr)
		}
	})
}

// responseDropper closes the connection instead of delivering the first successful response to a request with
// that API key.
type responseDropper struct {
	net.Conn
	key   int16
	once  *atomic.Bool
	asked bool // the last request had that API key
}

func (c *responseDropper) Write(p []byte) (int, error) {
	c.asked = int16(binary.BigEndian.Uint16(p[4:])) == c.key
	return c.Conn.Write(p)
}

func (c *responseDropper) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	const before = 4 + 4 + 1 + 4 // the error code: length, correlation, tags, throttle time
	if granted := c.asked && n >= before+2 && binary.BigEndian.Uint16(p[before:]) == 0; granted && c.once.CompareAndSwap(false, true) {
		return 0, io.EOF
	}
	return n, err
}
