package cli

import (
	"regexp"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// One random id in 64 would begin with a dash, so the test needs many ids to show that none does.
func TestRandomUUIDIsNewEachTime(t *testing.T) {
	seen := map[raft.UUID]bool{}
	for form, want := range map[string]*regexp.Regexp{
		"table": regexp.MustCompile(`^(\w[\w-]{21})\n$`),
		"json":  regexp.MustCompile(`^{\s*"uuid": "(\w[\w-]{21})"\s*}\n$`),
	} {
		for range 300 {
			env, stdout, stderr := world(t, "random-uuid", "-o", form)
			code := Run(t.Context(), env)
			found := want.FindStringSubmatch(stdout.String())
			if code != 0 || found == nil {
				t.Fatalf("code %d, printed %q and %q, want %s", code, stdout, stderr, want)
			}
			id, err := raft.ParseUUID(found[1])
			if err != nil || id[6]>>4 != 4 || seen[id] {
				t.Fatalf("%s: %v, seen before: %t; want a new id of version 4", found[1], err, seen[id])
			}
			seen[id] = true
		}
	}
}

// Two users who copied the example would get quorums with the same ID.
func TestHelpHasNoClusterIDToCopy(t *testing.T) {
	for cmd := range program.Leaves(newRoot(&Env{})) {
		if found := regexp.MustCompile(`(--cluster-id|-t)[ =]"?[\w-]{22}`).FindAllString(cmd.Long+cmd.Example, -1); found != nil {
			t.Errorf("the help of %s shows %q, want a variable or quorum random-uuid", cmd.Name(), found)
		}
	}
}
