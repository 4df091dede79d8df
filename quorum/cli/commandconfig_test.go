package cli

import (
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

func TestHintsWhenOnlyOneSideUsesTLS(t *testing.T) {
	const closed = "q:9092: the connection was closed"
	const busy = "; the member may be busy, so try again"
	for _, test := range []struct{ line, text, want string }{
		{"backup run", closed + ": the listener requires TLS", "set --access-file"},
		{"get --command-config old.properties", closed, "if this quorum has no TLS, do not use old.properties"},
		{"put --command-config old.properties", closed + ": use the CLIENT address of a member", "if this quorum has no TLS"},
		{"get --command-config old.properties", closed + busy, "; if this quorum has no TLS"},
		{"get", closed, ""},
	} {
		cmd, flags, err := newRoot(&Env{}).Find(strings.Fields(test.line))
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.ParseFlags(flags); err != nil {
			t.Fatal(err)
		}
		hint := strings.TrimPrefix(program.FitConfigHint(cmd, test.text), test.text)
		if !strings.Contains(hint, test.want) || (hint == "") != (test.want == "") {
			t.Errorf("%s: hint %q, want %q", test.line, hint, test.want)
		}
	}
}
