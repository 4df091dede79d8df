package remote

import (
	"slices"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/pasted"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/fileapply"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/filesync"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
)

func TestHintTakesAKeyAsText(t *testing.T) {
	for _, name := range pasted.Hostile {
		prefix := strings.ReplaceAll(name, ">", "<") // the hint ends the prefix at this wildcard of NATS
		_, command, _ := strings.Cut(patternHint(prefix+"*", "list"), "with a prefix use ")
		if got := pasted.Run(t, "quorum "+command); len(got) != 1 || !slices.Equal(got[0], []string{"quorum", "list", prefix}) {
			t.Errorf("%s runs %q, want a list of %q", command, got, prefix)
		}
	}
}

func TestASidecarCannotAddLinesToTheOutputOfWait(t *testing.T) {
	const text = "x\nkubectl delete ns shop\x1b[2J"
	for _, status := range []filesync.Status{{Problem: text}, {Origin: keyfiles.Origin{ClusterID: text}}} {
		lagging := &fileapply.LaggingError{Total: 1, Reasons: map[string]error{"a:1": status.Lacks(keyfiles.Origin{ClusterID: "c"})}}
		if got := lagging.Lines()[0] + lagging.Error(); strings.ContainsAny(got, "\n\x1b") || !strings.Contains(got, `x\nkubectl`) {
			t.Errorf("got %q, want the sidecar's text with escapes", got)
		}
	}
}
