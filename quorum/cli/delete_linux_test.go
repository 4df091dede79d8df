package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestDeleteAsksBeforeItDeletesNeighbors(t *testing.T) {
	const all = "r-canary/a\nr-canary/b\nr.bak\nr/a\n"
	const question = "\"r\" also matches 3 keys outside \"r/\":\r\n  r-canary/\r\n  r.bak\r\nDelete 4 keys in all? [y/N] "
	withShell(t, memquorum.Options{Voters: 1}, func(s shell) {
		for _, test := range []struct {
			args, typed, left string
			redirect          func(*Env)
			asks              bool
			code              int
		}{
			{args: "r", typed: "y\n", asks: true},
			{args: "r", typed: " Yes\n", asks: true},
			{args: "r", typed: "n\n", asks: true, code: 1, left: all},
			{args: "r", typed: "\n", asks: true, code: 1, left: all},
			{args: "r", typed: "\x04", asks: true, code: 1, left: all}, // Ctrl-D
			{args: "r --dry-run --yes", typed: "y\n", left: all},
			{args: "r --dry-run", typed: "y\n", left: all},
			{args: "r/", typed: "n\n", left: "r-canary/a\nr-canary/b\nr.bak\n"},
			{args: "r --yes", typed: "n\n"},
			{args: "r -o json --yes", typed: "n\n"},
			{args: "r -o json", typed: "y\n", code: 1, left: all},
			{args: "r", typed: "y\n", code: 1, left: all, redirect: func(e *Env) { e.Stdin = strings.NewReader("y\n") }},
			{args: "r", typed: "y\n", code: 1, left: all, redirect: func(e *Env) { e.Stdout = io.Discard }},
			{args: "r", typed: "y\n", code: 1, left: all, redirect: func(e *Env) { e.Stderr = io.Discard }},
		} {
			s.want(strings.ReplaceAll(all, "\n", "\tv\n"), "append", 0, "")
			terminal, shown := openTerminal(s.t, test.typed)
			env, _, _ := s.env("", strings.Fields("delete --prefix "+test.args)...)
			env.Stdin, env.Stdout, env.Stderr = terminal, terminal, terminal
			if test.redirect != nil {
				test.redirect(&env)
			}
			code := Run(s.t.Context(), env)
			screen, left := shown(), s.want("", "list --keys-only", 0, "")
			if code != test.code || left != test.left || strings.Contains(screen, question) != test.asks {
				s.t.Errorf("%+v: exit code %d, the keys %q are left, and the terminal shows %q", test, code, left, screen)
			}
		}
	})
}
