//go:build e2e

package tutorial

import (
	"flag"
	"os"
	"slices"
	"testing"
	"time"
)

var record = flag.Bool("record", false, "write the output that does not match into the page")

func TestTutorial(t *testing.T) {
	if os.Getenv("IMAGE") == "" {
		t.Fatal("this test changes the cluster of the current kubectl context: run it with make tutorial")
	}
	content, err := os.ReadFile(pagePath)
	if err != nil {
		t.Fatal(err)
	}
	page := string(content)
	all := steps(page)
	sh := shell{dir: t.TempDir(), start: "../.."}
	for i, s := range all {
		got, err := sh.run(t.Context(), s.script)
		for begun := time.Now(); s.onlyReads() && !matches(s.output, got) && time.Since(begun) < 20*time.Second; {
			time.Sleep(time.Second)
			got, err = sh.run(t.Context(), s.script)
		}
		t.Logf("\n%s--\n%s", s.script, got)
		// A command may fail if the page shows its error.
		if matches(s.output, got) && (err == nil || s.output != "") {
			continue
		}
		if !*record || s.from == 0 {
			t.Fatalf("the step above ended with %v, and does not print what the page shows:\n%s", err, s.output)
		}
		all[i].output = got
	}
	if !*record {
		return
	}
	for _, s := range slices.Backward(all) {
		page = page[:s.from] + s.output + page[s.to:]
	}
	if err := os.WriteFile(pagePath, []byte(page), 0o644); err != nil {
		t.Fatal(err)
	}
}
