package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// full is a file system with half a megabyte left.
type full struct{ vfs.FS }

func (full) FreeSpace(string) (int64, error) { return 500_000, nil }

// The command retries until its timeout, and then prints the member's error.
func TestAppendSaysThatTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newContainer(t, func(values map[string]string) { values["log.reserve.bytes"] = "1000000" })
		c.fs = full{c.fs}
		// Attempts take no time. If the timeout ended during one, its outcome would rightly be unknown.
		memnet.For(t).(*memnet.Network).SetDelay(memnet.Loopback, memnet.Loopback, 0)
		c.runFor(func(*kgo.Client) {
			synctest.Wait() // until the member listens
			env := c.env("append", "greeting", "hello", "--bootstrap", c.clients, "--timeout", "2s")
			if code := Run(t.Context(), env); code != 1 {
				t.Fatalf("append to a full disk: code %d", code)
			}
			says := env.Stderr.(*bytes.Buffer).String()
			want := fmt.Sprintf("quorum: append: %s answers KAFKA_STORAGE_ERROR: "+
				"its free disk space is below log.reserve.bytes=1000000, or its disk refused a write; other files fill its volume: free some space or expand the volume; "+
				"nothing was acknowledged within 2s (0 records were appended)\n", c.clients)
			if says != want {
				t.Errorf("\n got %swant %s", says, want)
			}
			env = c.env("put", "greeting", "hello", "--bootstrap", c.clients, "--timeout", "2s")
			Run(t.Context(), env)
			says = env.Stderr.(*bytes.Buffer).String()
			if reason, _, _ := strings.Cut(says, "no response"); !strings.Contains(reason, "its free disk space is below") {
				t.Errorf("put does not give the reason first: %s", says)
			}
		})
	})
}

func TestAppendStopsAtTheLineThatItNames(t *testing.T) {
	withShell(t, memquorum.Options{Voters: 1, Properties: []string{"message.max.bytes=100000"}}, func(s shell) {
		const lines, tooLarge = 3000, 2000
		var input strings.Builder
		for number := 1; number <= lines; number++ {
			value := "v"
			if number == tooLarge {
				value = strings.Repeat("v", 100_000)
			}
			fmt.Fprintf(&input, "%04d\t%s\n", number, value)
		}

		env, _, stderr := s.env(input.String(), "append")
		code := Run(s.t.Context(), env)
		says := stderr.String()
		if code != 1 || !strings.Contains(says, "line 2000: MESSAGE_TOO_LARGE") || !strings.HasSuffix(says, "(1999 records were appended)\n") {
			s.t.Errorf("got the exit code %d and %q", code, says)
		}
		if keys := s.want("", "list --keys-only", 0, ""); strings.Count(keys, "\n") != tooLarge-1 || !strings.HasSuffix(keys, "1999\n") {
			s.t.Errorf("the log has %d keys, want those of the first 1999 lines", strings.Count(keys, "\n"))
		}
	})
}

func TestAppendReportsARejectionWhileItsInputIsIdle(t *testing.T) {
	withShell(t, memquorum.Options{Voters: 1, Properties: []string{"message.max.bytes=100000"}}, func(s shell) {
		idle, writer := io.Pipe()
		defer writer.Close()
		env, _, stderr := s.env("", "append")
		env.Stdin = io.MultiReader(strings.NewReader("a\tb\nk\t"+strings.Repeat("v", 100_000)+"\n"), idle)

		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		code := Run(ctx, env)
		if says := stderr.String(); code != 1 || ctx.Err() != nil || !strings.Contains(says, "line 2: MESSAGE_TOO_LARGE") {
			s.t.Errorf("got the exit code %d and %q, and the context has the error %v", code, says, ctx.Err())
		}
	})
}
