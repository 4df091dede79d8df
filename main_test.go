package main

import (
	"flag"
	"os"
	"strings"
	"testing"

	ctrl "sigs.k8s.io/controller-runtime"
)

func TestFlagsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("docs/install.md")
	if err != nil {
		t.Fatal(err)
	}
	fs := flag.NewFlagSet("manager", flag.ContinueOnError)
	ctrl.RegisterFlags(fs) // the real program gets these flags just by importing the package
	new(options).bind(fs)
	fs.VisitAll(func(f *flag.Flag) {
		if !strings.Contains(string(page), "\n| `--"+f.Name+"` |") {
			t.Errorf("docs/install.md does not list --%s: add a row under \"Operator flags\"", f.Name)
		}
	})
}
