package main

import (
	"flag"
	"os"
	"strings"
	"testing"

	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/kraft-operator/kraft-operator/internal/testing/released"
)

var update = flag.Bool("update", false, "add new flags to hack/verify/testdata/operator-flags.txt")

// flagNames lists the operator's flags.
func flagNames() (names []string) {
	fs := flag.NewFlagSet("manager", flag.ContinueOnError)
	ctrl.RegisterFlags(fs) // the real program gets these flags just by importing the package
	new(options).bind(fs)
	fs.VisitAll(func(f *flag.Flag) { names = append(names, "--"+f.Name) })
	return names
}

func TestReleasedFlagsStay(t *testing.T) {
	released.Check(t, "hack/verify/testdata/operator-flags.txt", flagNames(), *update)
}

func TestFlagsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("docs/install.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range flagNames() {
		if !strings.Contains(string(page), "\n| `"+name+"` |") {
			t.Errorf("docs/install.md does not list %s: add a row under \"Operator flags\"", name)
		}
	}
}
