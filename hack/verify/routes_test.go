package verify

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// TestRoutesAreDocumented reads the source, since a ServeMux does not list its routes.
func TestRoutesAreDocumented(t *testing.T) {
	source, err := os.ReadFile(filepath.Join(root, "quorum/server/internal/admin/http.go"))
	if err != nil {
		t.Fatal(err)
	}
	routes := regexp.MustCompile(`(\w+)\.Handle(?:Func)?\(([^,]+),`).FindAllStringSubmatch(string(source), -1)
	if len(routes) < 12 {
		t.Fatalf("found %d routes in quorum/server/internal/admin/http.go, want at least 12", len(routes))
	}
	spell := strings.NewReplacer(
		`"`, "", "+", "", "{$}", "",
		"status.MemberPath", status.MemberPath,
		"status.MembersPath", status.MembersPath,
		"status.TracePath", status.TracePath,
		"status.HandoffPath", status.HandoffPath,
		"status.VotersPath", status.VotersPath,
	)
	page := documents(t)[filepath.Join("docs", "http.md")]
	for _, m := range routes {
		listener, route := strings.ToUpper(m[1]), spell.Replace(m[2])
		_, section, _ := strings.Cut(page, "\n## "+listener)
		section, _, _ = strings.Cut(section, "\n## ")
		if !strings.Contains(route, "/") {
			t.Errorf("the path of %s is not known: add its constant to this test", m[2])
		} else if !strings.Contains(section, "\n| `"+route+"` |") {
			t.Errorf("docs/http.md does not list %s: add a row under %s", route, listener)
		}
	}
}
