package verify

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// cacheable lists the files that start a process which reads nothing from the repository.
var cacheable = map[string]string{
	"controllers/access/plan_test.go":                "openssl reads the test's certificates",
	"hack/internal/scenario/kubectl.go":              "only the demo and the tests on Pods call it",
	"internal/testing/netlab/netlab.go":              "it runs ip, tc and the test's own binary",
	"internal/testing/pasted/pasted.go":              "bash runs a command that the test passes",
	"quorum/cli/certificate_test.go":                 "openssl reads the test's certificates",
	"quorum/cli/examples_test.go":                    "bash runs the test's own binary",
	"quorum/cli/habits_test.go":                      "jq reads the test's output",
	"quorum/cli/internal/backup/trust_test.go":       "it runs the test's own binary",
	"quorum/cli/internal/keyfiles/histories_test.go": "sh copies and moves the test's files",
	"quorum/cli/internal/keyfiles/keyfiles_test.go":  "it runs the test's own binary",
	"quorum/cli/released_test.go":                    "only with -write-released, which is never cached",
	"quorum/cli/remote/sync_replaced_test.go":        "sh moves the test's files",
	"quorum/cli/service_test.go":                     "it runs the test's own binary",
	"quorum/internal/clientconfig/stores_test.go":    "openssl reads the test's certificates",
	"quorum/server/floods_bench_test.go":             "benchmarks are never cached",
	"quorum/server/ownership_test.go":                "it runs the test's own binary",
	"quorum/sim/planted_test.go":                     "only make sim-bugs builds a program, with -count=1",
	"quorum/sim/planted_whole_test.go":               "only make sim-bugs builds a program, with -count=1",
	"tenants_test.go":                                "git reads a commit, which cannot change",
}

// Go would report such a test as passed after a bad edit of a script, the chart or an import.
func TestTestsThatStartAProcessAreNotCached(t *testing.T) {
	// The Makefile runs the tests with these tags or in these directories with -count=1, or with Ginkgo.
	alwaysRunTag := regexp.MustCompile(`(?m)^//go:build (.* )?(e2e|interop|realtime|tools)\b`)
	alwaysRunDir := regexp.MustCompile(`^(controllers/envtest|docs|hack/(bench|browser|flux|interop|scale|tutorial))/`)
	command := regexp.MustCompile(`\bexec\.Command(Context)?\(.*`)
	ownBinary := regexp.MustCompile(`^exec\.Command(\(|Context\([^,]+, )os\.Args\[0\]`)
	const marker = "Uncached()"

	files := sources(t, ".go")
	markedByTests := map[string]bool{}
	for name, text := range files {
		if strings.HasSuffix(name, "_test.go") && strings.Contains(text, marker) {
			markedByTests[filepath.Dir(name)] = true
		}
	}

	for name, text := range files {
		commands := slices.DeleteFunc(command.FindAllString(text, -1), ownBinary.MatchString)
		if len(commands) == 0 || alwaysRunTag.MatchString(text) || alwaysRunDir.MatchString(name) {
			continue
		}
		marked := strings.Contains(text, marker) || (!strings.HasSuffix(name, "_test.go") && markedByTests[filepath.Dir(name)])
		if !marked && cacheable[name] == "" {
			t.Errorf("%s starts a process: call need.Uncached in its test, or say in hack/verify/cache_test.go why "+
				"Go may cache the result: %s", name, commands[0])
		}
	}
	for name := range cacheable {
		if !command.MatchString(files[name]) {
			t.Errorf("%s starts no process: remove it from hack/verify/cache_test.go", name)
		}
	}
}

func TestOnlyProgramsForUsersAndBenchmarksAreOptimized(t *testing.T) {
	const printFlags = `case $1 in build | test) echo "flags: $CGO_ENABLED $GOFLAGS" >&2;; esac`
	flagsOf := func(command string) []string {
		out, _ := withGo(t, printFlags, command) // the command may miss the programs that go did not build
		var flags []string
		for _, m := range submatches(t, `(?m)^flags: (.*)`, out) {
			flags = append(flags, strings.Join(strings.Fields(m[1]), " "))
		}
		return slices.Compact(flags)
	}

	quick := flagsOf("hack/tools/go test")
	optimized := []string{"0 -trimpath -buildvcs=false"}
	for target, want := range map[string][]string{
		"test-core": quick, "sim": quick, "browser": quick, "test-bench": quick,
		"build": optimized, "image": optimized, "bench": optimized, "bench-programs": optimized,
	} {
		if got := flagsOf("make --silent ARCH=amd64 PATCHED_GO=off " + target); !slices.Equal(got, want) {
			t.Errorf("make %s builds with %q, want %q", target, got, want)
		}
	}
}
