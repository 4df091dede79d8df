package remote

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// The old keys have less than 8 MiB, but their tombstones have more.
func TestApplyAdvisesPruneOnlyIfThatShrinksThePrefix(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1})
		var keys strings.Builder
		for i := range keyfiles.MaxFiles + 1 {
			fmt.Fprintf(&keys, "f/old/%0200d/%0210d\t\n", 0, i)
		}
		keys.WriteString("f/a\t0\n") // without a file in common, --prune would first doubt the prefix
		printed(t, q, keys.String(), "append")
		apply := []string{"apply", directory(t, "a=1"), "--prefix=f/"}

		const advice = "quorum list --keys-only -- f/ | quorum append --input keys"
		for flag, want := range map[string]string{"--dry-run": advice, "--prune": advice, "--exclude=old": "split them over several prefixes\n"} {
			if _, stderr := runAt(t, q, "", io.Discard, append(apply, flag)...); !strings.Contains(stderr, want) || strings.Contains(stderr, "--prune") {
				t.Errorf("apply %s: got %q, want %q, and no advice to prune", flag, stderr, want)
			}
		}

		printed(t, q, printed(t, q, "", "list", "--keys-only", "--", "f/"), "append", "--input", "keys")
		wantRun(t, q, 0, "", apply...)
		if got := printed(t, q, "", "list", "--keys-only", "f/"); got != "f/a\n" {
			t.Errorf("after following the advice, the keys are %.100q", got)
		}
	})
}
