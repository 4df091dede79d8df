package report

import (
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

func TestEachNewRevisionIsAnnouncedWithItsChanges(t *testing.T) {
	last := reconciled(v1alpha1.MetadataQuorumStatus{}, noTrouble)
	for _, c := range []struct{ wanted, voter2, event string }{
		{wanted: "b", voter2: "a", event: "to revision b. Compared with a, it changes the image from a to b"},
		{wanted: "b", voter2: "b"},
		{wanted: "c", voter2: "b", event: "to revision c. Compared with a, it changes the image from a to c"},
		{wanted: "a", voter2: "c", event: "to revision a. Compared with c, it changes the image from c to a"},
	} {
		s := after(last, noTrouble)
		for _, name := range []string{"a", "b", "c"} { // each has its name as its image
			revision := resources.Revision(s.Quorum, &resources.Stored{Image: name, Properties: "x=y"}, 1)
			revision.Name = name
			s.Revisions = append(s.Revisions, *revision)
		}
		s.Obs.Revision.Name, s.Obs.Memory.Update.StableRevision = c.wanted, "a"
		s.Obs.Pods[0].Revision, s.Obs.Pods[1].Revision, s.Obs.Pods[2].Revision = "a", "a", c.voter2
		next := statusAfter(s, plan.Next(s.Obs), nil)
		got := strings.Join(announced(s, last, next), "\n")
		if !strings.HasSuffix(got, c.event) || (c.event != "") != strings.Contains(got, "RolloutStarted") {
			t.Errorf("with revision %s, the events are %q, want %q", c.wanted, got, c.event)
		}
		last = next
	}
}
