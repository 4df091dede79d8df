package need

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type outcome struct{ text string }

func (*outcome) Helper() {}

func (*outcome) Name() string { return "TestChart" }

func (o *outcome) Fatalf(format string, args ...any) {
	o.text += "failed: " + fmt.Sprintf(format, args...)
}

func (o *outcome) Skipf(format string, args ...any) {
	o.text += "skipped: " + fmt.Sprintf(format, args...)
}

func TestAMissingProgramFailsOnlyInCI(t *testing.T) {
	t.Setenv("KRAFT_TEST_SKIPPED", "")
	for ci, want := range map[string]string{"": "skipped: ", "true": "failed: "} {
		t.Setenv("CI", ci)
		var got outcome
		if Program(&got, "go"); got.text != "" {
			t.Errorf("CI=%s, with the program: %s", ci, got.text)
		}
		if Program(&got, "no-such-program"); !strings.HasPrefix(got.text, want) || !strings.Contains(got.text, "no-such-program") {
			t.Errorf("CI=%s, without the program: got %q, want %q and its name", ci, got.text, want)
		}
	}
}

func TestEachSkippedTestIsReportedInOneLine(t *testing.T) {
	list := filepath.Join(t.TempDir(), "skipped")
	t.Setenv("CI", "")
	t.Setenv("KRAFT_TEST_SKIPPED", list)
	Missing(new(outcome), "no %s:\nnot on PATH\n", "helm")
	Missing(new(outcome), "no history")
	const want = "TestChart: no helm: not on PATH\nTestChart: no history\n"
	if got, err := os.ReadFile(list); err != nil || string(got) != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
