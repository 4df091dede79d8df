package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestInvariantsAreDocumented checks that README.md lists exactly the invariants that a run can violate.
func TestInvariantsAreDocumented(t *testing.T) {
	read := func(name string) string {
		t.Helper()
		raw, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
	found := func(pattern, text string) (names []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			names = append(names, m[1])
		}
		slices.Sort(names)
		return slices.Compact(names)
	}
	page := read("README.md")
	sources, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var code strings.Builder
	for _, name := range sources {
		if !strings.HasSuffix(name, "_test.go") {
			code.WriteString(read(name))
		}
	}
	checked, told := found(`violate\("(\w+)"`, code.String()), found("(?m)^\\| `([A-Z]\\w+)` \\|", page)
	if !slices.Equal(checked, told) {
		t.Errorf("invariants of the code:\n%v\nof the page:\n%v", checked, told)
	}
}

func TestNumberOfArrangedBugsIsDocumented(t *testing.T) {
	bugs, arranged := slices.Concat(driverBugs, coreBugs), 0
	for _, b := range bugs {
		if b.arrange != nil || (b.plant != nil && b.plant().script != nil) {
			arranged++
		}
	}

	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("%d of the %d bugs", arranged, len(bugs)); !strings.Contains(string(page), want) {
		t.Errorf("README.md does not say that %q have a plan of their own", want)
	}
}
