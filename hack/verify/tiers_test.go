package verify

import (
	"go/build/constraint"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	semver "k8s.io/apimachinery/pkg/util/version"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/version"
)

func fileText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// submatches returns the groups of each match. It fails if there is none, because the file's form has then changed.
func submatches(t *testing.T, pattern, text string) [][]string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1)
	if len(found) == 0 {
		t.Fatalf("nothing matches %s", pattern)
	}
	return found
}

const phasePattern = `(?m)^phase (\S+) (\S+) (.*)$`

// tierOfGroup maps the first argument of a phase in .ci/run to its tier.
var tierOfGroup = map[string]string{
	"change": "change", "operator": "change", "member": "change", "weekly": "weekly", "release": "release",
}

// testRecipes returns the recipes of the targets below the Makefile's heading Test, and of any other that runs tests.
func testRecipes(t *testing.T) map[string]string {
	t.Helper()
	const target = `(?m)^([a-z][a-z0-9-]*):.*\n((?:(?:\t|ifeq|else|endif).*\n)*)`
	others, tests, _ := strings.Cut(fileText(t, "Makefile"), "##@ Test\n")
	recipes := map[string]string{}
	for _, m := range submatches(t, target, tests) {
		recipes[m[1]] = m[2]
	}
	for _, m := range submatches(t, target, others) {
		if regexp.MustCompile(`go test|_TEST\)|ON_PODS`).MatchString(m[2]) {
			recipes[m[1]] = m[2]
		}
	}
	delete(recipes, "envtest-assets") // it only installs programs
	return recipes
}

// tiers returns the first tier in .ci/run that runs each target. A target that only calls others has the tier of all of these.
func tiers(t *testing.T, recipes map[string]string) map[string]string {
	t.Helper()
	called := func(text string) (targets []string) {
		for _, m := range regexp.MustCompile(`(?:\bmake|\$\(MAKE\) --no-print-directory)((?: [a-z][a-z0-9-]*)+)`).FindAllStringSubmatch(text, -1) {
			targets = append(targets, strings.Fields(m[1])...)
		}
		return targets
	}
	script := fileText(t, ".ci/run")
	tierOf := map[string]string{}
	for _, phase := range submatches(t, phasePattern, script) {
		prestarted := regexp.MustCompile(`(?m)^prestart ` + phase[2] + ` [^#\n]*`).FindString(script)
		for _, target := range called(phase[3] + "\n" + prestarted) {
			for _, reached := range append(called(recipes[target]), target) {
				if tierOf[reached] == "" {
					tierOf[reached] = tierOfGroup[phase[1]]
				}
			}
		}
	}
	for target, recipe := range recipes {
		parts := called(recipe)
		onlyCalls := len(parts) > 0 && strings.Count(recipe, "\n") == 1
		switch {
		case tierOf[target] != "":
		case target == "soak" || target == "bench" || strings.HasPrefix(target, "bench-"):
			tierOf[target] = "manual"
		case onlyCalls && !slices.ContainsFunc(parts, func(p string) bool { return tierOf[p] != tierOf[parts[0]] }):
			tierOf[target] = tierOf[parts[0]]
		}
	}
	return tierOf
}

func TestEveryTestTargetHasATier(t *testing.T) {
	recipes := testRecipes(t)
	tierOf := tiers(t, recipes)
	documented := map[string]string{}
	for _, row := range submatches(t, `(?m)^\| (.*?) \| (change|weekly|release|manual) \|`, fileText(t, "CONTRIBUTING.md")) {
		for _, m := range submatches(t, "`make ([a-z0-9-]+)`", row[1]) {
			documented[m[1]] = row[2]
		}
	}
	for target := range recipes {
		switch tier := tierOf[target]; {
		case tier == "":
			t.Errorf("make %s has no tier: add a phase for it to .ci/run", target)
		case documented[target] != tier && !strings.HasPrefix(target, "bench-"):
			t.Errorf("make %s has the tier %s, but CONTRIBUTING.md says %q", target, tier, documented[target])
		}
	}
}

func TestTheWorkflowsRunEveryPhaseOfTheirTier(t *testing.T) {
	want := map[string][]string{}
	for _, phase := range submatches(t, phasePattern, fileText(t, ".ci/run")) {
		switch group, tier := phase[1], tierOfGroup[phase[1]]; {
		case tier == "":
			t.Errorf("the phase %s belongs to %s, which is no tier", phase[2], group)
		case tier != "change":
			want[tier] = append(want[tier], phase[2])
		case group != "change" && !slices.Contains(want[tier], group): // each half also runs the common phases
			want[tier] = append(want[tier], group)
		}
	}
	for tier, file := range map[string]string{"change": "ci.yaml", "weekly": "weekly.yaml", "release": "release-tests.yaml"} {
		var got []string
		for _, m := range submatches(t, `- \{phases: ([^,]+),`, fileText(t, ".github/workflows/"+file)) {
			got = append(got, strings.Fields(m[1])...)
		}
		slices.Sort(got)
		slices.Sort(want[tier])
		if !slices.Equal(got, want[tier]) {
			t.Errorf("%s runs %v, but the tier %s has %v", file, got, tier, want[tier])
		}
	}
}

// Code behind a tag that only a manual target sets would stop compiling unnoticed.
// Only the benchmarks may wait for the weekly tier.
func TestEachChangeCompilesEveryBuildTag(t *testing.T) {
	compiled := strings.Fields("linux unix darwin windows cgo race ignore_autogenerated") // set by the toolchain, or only negated
	compiled = append(compiled, strings.Split(submatches(t, `build-tags: \[(.*?)\]`, fileText(t, ".golangci.yml"))[0][1], ", ")...)
	compiled = append(compiled, submatches(t, `(?m)^TEST_TAGS = (.*)`, fileText(t, "Makefile"))[0][1])
	var weekly []string
	recipes := testRecipes(t)
	for target, tier := range tiers(t, recipes) {
		for _, m := range regexp.MustCompile(`-tags=(\S+)`).FindAllStringSubmatch(recipes[target], -1) {
			switch tier {
			case "change":
				compiled = append(compiled, strings.Split(m[1], ",")...)
			case "weekly":
				weekly = append(weekly, strings.Split(m[1], ",")...)
			}
		}
	}
	buildLine := regexp.MustCompile(`(?m)^//go:build .*`)
	for file, text := range sources(t, ".go") {
		line := buildLine.FindString(text)
		if line == "" {
			continue
		}
		expression, err := constraint.Parse(line)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		expression.Eval(func(tag string) bool { // it visits every tag
			weeklyBenchmark := strings.HasPrefix(file, "hack/bench/") && slices.Contains(weekly, tag)
			if !slices.Contains(compiled, tag) && !weeklyBenchmark {
				t.Errorf("%s needs the build tag %s, which no target of the tier change sets", file, tag)
			}
			return true
		})
	}
}

// The tests of upgrades and downgrades build need.PreviousCommit, so it must be the release that the policy names.
func TestUpgradesAreTestedFromThePreviousMinorVersion(t *testing.T) {
	this, oldest := semver.MustParseSemantic(version.Number), semver.MustParseSemantic(version.Oldest)
	if want := semver.MajorMinor(this.Major(), this.Minor()-1); !oldest.EqualTo(want) {
		t.Errorf("version.Oldest is %s, want %s.0", oldest, want)
	}

	need.Uncached()
	source, err := exec.CommandContext(t.Context(), "git", "show", need.PreviousCommit+":quorum/version/version.go").Output()
	if err != nil {
		need.Missing(t, "Git cannot read commit %s, which needs a full clone that this user owns: %v", need.PreviousCommit, err)
	}
	if !strings.Contains(string(source), `Number = "`+version.Oldest+`"`) {
		t.Errorf("need.PreviousCommit is not release %s:\n%s", version.Oldest, source)
	}
}
