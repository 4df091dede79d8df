package released

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// recorder collects the errors that would fail a test.
type recorder struct {
	testing.TB
	errors []string
}

func (r *recorder) Errorf(format string, args ...any) {
	r.errors = append(r.errors, fmt.Sprintf(format, args...))
}

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		current         []string
		update          bool
		complaint, file string
	}{
		"same":             {current: []string{"b", "a"}, file: "a\nb\n"},
		"gone":             {current: []string{"a"}, complaint: "gone", file: "a\nb\n"},
		"gone with update": {current: []string{"a"}, update: true, complaint: "gone", file: "a\nb\n"},
		"new":              {current: []string{"a", "b", "c"}, complaint: "-update", file: "a\nb\n"},
		"new with update":  {current: []string{"c", "a", "b"}, update: true, file: "a\nb\nc\n"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "names.txt")
			if err := os.WriteFile(file, []byte("a\nb\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			r := &recorder{TB: t}
			Check(r, file, c.current, c.update)
			if got := strings.Join(r.errors, "\n"); !strings.Contains(got, c.complaint) || (got == "") != (c.complaint == "") {
				t.Errorf("errors: %q, want %q", got, c.complaint)
			}
			if got, err := os.ReadFile(file); err != nil || string(got) != c.file {
				t.Errorf("file: %q, %v, want %q", got, err, c.file)
			}
		})
	}
}
