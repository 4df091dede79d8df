package sim

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// planted is a deliberate bug that tests the simulation itself. Its name says what the code does
// wrong. The invariants or the history check must find it within a number of seeds.
type planted struct {
	name   string
	within int
	finds  []string // invariants that may find it
	// ignored names invariants that are turned off, because they would detect this one bug trivially.
	ignored []string
	edits   []edit // patches to the code under test; a bug has these, a plant, or both
	plant   func() *plant
	arrange func(*plan) // adjusts the plan so that the bug can occur
}

// edit patches a file below quorum/ for a separate build. BUG in the new text is true while this bug
// is active.
type edit struct{ file, old, new string }

// find runs seeds until one fails.
func (b planted) find() finding {
	for i := range b.within {
		p := draw(7_000_000 + uint64(i))
		p.chaos, p.degrades = min(p.chaos, 12e9), false
		if b.arrange != nil {
			b.arrange(&p)
		}
		var bug *plant
		if b.plant != nil {
			bug = b.plant()
		}
		w := newWorld(p, bug, nil)
		w.oracle.ignored = b.ignored
		if v := w.run(); v != nil {
			first, _, _ := strings.Cut(v.message, "\n")
			return finding{Bug: b.name, Seeds: i + 1, By: v.invariant, Message: first}
		}
	}
	return finding{Bug: b.name}
}

// finding describes how a planted bug was found.
type finding struct {
	Bug     string
	Seeds   int // 0: it was not found
	By      string
	Message string
}

// TestPlantedBugsAreFound checks that the simulation finds every planted bug. Bugs in the code under
// test are compiled into a separate build with go build -overlay, so the shipped code contains no
// trace of them.
func TestPlantedBugsAreFound(t *testing.T) {
	if name := os.Getenv(plantedVariable); name != "" { // this process is that separate build
		i := slices.IndexFunc(coreBugs, func(b planted) bool { return b.name == name })
		if err := json.NewEncoder(os.Stdout).Encode(coreBugs[i].find()); err != nil {
			t.Fatal(err)
		}
		return
	}
	needs(t, flagBugs, "make sim-bugs")
	var found []finding
	var lock sync.Mutex
	take := func(t *testing.T, b planted, f finding) {
		t.Helper()
		lock.Lock()
		found = append(found, f)
		lock.Unlock()
		switch {
		case f.Seeds == 0:
			t.Errorf("not found with %d seeds", b.within)
		case !slices.Contains(b.finds, f.By):
			t.Errorf("found with seed %d by %s, want one of %v: %s", f.Seeds, f.By, b.finds, f.Message)
		}
	}
	t.Run("bugs", func(t *testing.T) {
		for _, b := range driverBugs {
			t.Run(strings.ReplaceAll(b.name, " ", "_"), func(t *testing.T) {
				t.Parallel()
				take(t, b, b.find())
			})
		}
		binary := buildWith(t, plantAll(t, coreBugs), ".")
		for _, b := range coreBugs {
			t.Run(strings.ReplaceAll(b.name, " ", "_"), func(t *testing.T) {
				t.Parallel()
				take(t, b, findInside(t, binary, b))
			})
		}
	})
	if n := len(driverBugs) + len(coreBugs); n < 35 {
		t.Errorf("%d bugs are planted, want 35 at least", n)
	}
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "bug\tseeds\tfound by")
	slices.SortFunc(found, func(a, b finding) int { return strings.Compare(a.Bug, b.Bug) })
	for _, f := range found {
		fmt.Fprintf(w, "%s\t%d\t%s: %.90s\n", f.Bug, f.Seeds, f.By, f.Message)
	}
	_ = w.Flush()
	t.Logf("%d bugs\n%s", len(found), &table)
}

// TestPlantedPatchesStillApply checks that each planted bug's patch matches exactly one place in the sources. It looks for
// no bug: make sim-bugs does that.
func TestPlantedPatchesStillApply(t *testing.T) {
	plantAll(t, coreBugs)
	plantAll(t, slices.Concat(wholeBugs, clientBugs))
	plantAll(t, serveBugs)
}

// No single planted bug makes a leader load a snapshot, because a leader has all committed records. So
// the test fakes that state for the oracle.
func TestLeaderThatLoadsASnapshotIsSeen(t *testing.T) {
	p := quiet(1, 3)
	p.snapshots = snapshotPlan{bytes: 1000, retained: 1, maxBytes: 1000}
	w := settled(t, p)
	w.untilIs(w.now+time.Minute, func() bool { l := w.leader(); return l != nil && l.replica.Status().Snapshot != nil })
	w.holds(t)
	leader := w.leader()
	leader.seen.download = &raft.DownloadStatus{Snapshot: *leader.replica.Status().Snapshot}
	w.oracle.checkMember(leader)
	if w.failure == nil || w.failure.invariant != "LeaderNeverLoadSnapshot" {
		t.Errorf("the oracle says %v", w.failure)
	}
}

// plantedVariable is the environment variable that selects the active bug in the separate build.
const plantedVariable = "QUORUM_SIM_PLANTED"

// plantAll writes an overlay with these bugs. Each is inactive until plantedVariable names it.
func plantAll(t *testing.T, bugs []planted) string {
	t.Helper()
	dir := t.TempDir()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	texts, declaring := map[string]string{}, map[string]bool{"raft": true}
	for _, b := range slices.Concat(bugs, []planted{assertionsOff}) {
		for _, e := range b.edits {
			text, ok := texts[e.file]
			if !ok {
				raw, err := os.ReadFile(filepath.Join(root, e.file))
				if err != nil {
					t.Fatal(err)
				}
				text = string(raw)
			}
			if n := strings.Count(text, e.old); n != 1 {
				t.Fatalf("bug %q: %s has %d places that read %q, want 1: follow the code with the bug", b.name, e.file, n, e.old)
			}
			name := "Planted"
			if strings.HasPrefix(e.file, "client/") || strings.HasPrefix(e.file, "cli/") { // few of these files import raft
				declaring[path.Dir(e.file)] = true
			} else if !strings.HasPrefix(e.file, "raft/") {
				name = "raft.Planted"
			}
			condition := fmt.Sprintf("(%s == %q)", name, b.name)
			if b.name == assertionsOff.name {
				condition = fmt.Sprintf("(%s != \"\")", name)
			}
			texts[e.file] = strings.Replace(text, e.old, strings.ReplaceAll(e.new, "BUG", condition), 1)
		}
	}
	for pkg := range declaring {
		texts[pkg+"/planted.go"] = fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar Planted = os.Getenv(%q)\n", path.Base(pkg), plantedVariable)
	}
	replace := map[string]string{}
	for file, text := range texts {
		to := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		replace[filepath.Join(root, file)] = to
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	raw, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(overlay, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	return overlay
}

// buildWith builds the tests of a package with an overlay.
func buildWith(t *testing.T, overlay, pkg string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "planted.test")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-tags=synctests", "-overlay="+overlay, "-o", binary, pkg)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build with planted bugs: %v\n%s", err, out)
	}
	return binary
}

// findInside runs the separate build to search for one of its bugs.
func findInside(t *testing.T, binary string, b planted) (f finding) {
	t.Helper()
	search := exec.CommandContext(t.Context(), binary, "-test.run=^TestPlantedBugsAreFound$", "-test.timeout=0")
	search.Env = append(os.Environ(), plantedVariable+"="+b.name)
	out, err := search.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", search, err, out)
	}
	if err := json.NewDecoder(strings.NewReader(string(out))).Decode(&f); err != nil {
		t.Fatalf("%v: %v in %q", search, err, out)
	}
	return f
}
