package need

import (
	"fmt"
	"strings"
	"testing"
)

type outcome struct{ text string }

func (*outcome) Helper() {}

func (o *outcome) Fatalf(format string, args ...any) {
	o.text += "failed: " + fmt.Sprintf(format, args...)
}

func (o *outcome) Skipf(format string, args ...any) {
	o.text += "skipped: " + fmt.Sprintf(format, args...)
}

func TestAMissingProgramFailsOnlyInCI(t *testing.T) {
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
