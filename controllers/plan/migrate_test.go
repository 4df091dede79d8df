package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// classesInUse returns the class of each PVC that is not parked.
func (m *model) classesInUse() []string {
	var classes []string
	for _, c := range m.observe().Claims {
		if !c.Parked {
			classes = append(classes, c.Class)
		}
	}
	return classes
}

func TestAnotherClassChangesNothingWithoutMigrate(t *testing.T) {
	s := Next(quiet(want(func(w *Want) { w.Class = "fast" })))
	if s.Reason != v1alpha1.ReasonUpToDate || len(s.Actions) > 0 || !strings.Contains(s.Message, "c0, c1, c2, c1000, c1001") {
		t.Errorf("got %+v, want UpToDate with the names of the PVCs", s)
	}
}

func TestMigrationReplacesOneMemberAtATime(t *testing.T) {
	for _, voters := range []int32{1, 3, 5} {
		for _, deleteOld := range []bool{false, true} {
			m := newModel(voters, 2, t.Fatalf)
			m.settle(300)
			began, size := m.now, int(voters)+2
			m.want.Class, m.want.Migrate, m.want.DeleteWhenScaled = "fast", true, deleteOld
			for m.reconcile(everything).Reason != v1alpha1.ReasonUpToDate {
				ready := 0
				for _, p := range m.pods {
					if p.Ready && !m.claims[p.Claim].Parked {
						ready++
					}
				}
				if inUse := len(m.classesInUse()); inUse > size+2 || ready < size || len(m.voters()) < int(voters) {
					t.Fatalf("%d PVCs are in use and %d members are ready, want %d or one more\n%s", inUse, ready, size, m)
				}
				if m.now.Sub(began) > 5*time.Minute {
					t.Fatalf("the migration does not end\n%s", m)
				}
			}
			m.settle(300)
			claims := 2 * size
			if deleteOld {
				claims = size
			}
			if !slices.Equal(m.classesInUse(), slices.Repeat([]string{"fast"}, size)) || m.changes != 2*int(voters) || len(m.claims) != claims {
				t.Errorf("classes %q after %d changes of %d voters, with %d PVCs\n%s", m.classesInUse(), m.changes, voters, len(m.claims), m)
			}
		}
	}
}

func TestMigrationToAClassThatDoesNotExistCanBeCorrected(t *testing.T) {
	for class, migrate := range map[string]bool{"fast": true, "": false} {
		m := formed(t, 3)
		m.want.Class, m.want.Migrate = noSuchClass, true
		m.untilReason(v1alpha1.ReasonJoinerNotReady)
		if m.changes != 0 || len(m.claims) != 5 {
			t.Fatalf("want one new PVC and no change of the voters\n%s", m)
		}
		m.want.Class, m.want.Migrate = class, migrate
		m.settle(600)
		if got := m.classesInUse(); !slices.Equal(got, slices.Repeat([]string{class}, 4)) {
			t.Errorf("the classes are %q, want %q\n%s", got, class, m)
		}
		for id, p := range m.pods {
			if p.Leaving {
				t.Errorf("Pod %d is still labelled as leaving", id)
			}
		}
	}
}

// The scheduler places the new voter as if the labelled one were gone, so that one must leave next.
func TestTheVoterThatLeavesIsLabelledBeforeItsSuccessorIsScheduled(t *testing.T) {
	m := formed(t, 3)
	for id := range int32(3) {
		m.claimOf(id).Deleting = true
	}
	before[CreateMemberPod](m)
	if !m.pods[0].Leaving || m.pods[1].Leaving || m.pods[2].Leaving {
		t.Fatalf("want only voter 0 to be labelled\n%s", m)
	}
	if out := before[RemoveVoter](m); out.NodeID != 0 {
		t.Errorf("voter %d leaves, want 0", out.NodeID)
	}
}

func TestAScaleDownDuringAMigrationRemovesADeletedPVCFirst(t *testing.T) {
	m := formed(t, 3)
	m.want.Voters, m.want.Class, m.want.Migrate = 1, "fast", true
	m.claimOf(1).Deleting = true
	if out := before[RemoveVoter](m); out.NodeID != 1 {
		t.Errorf("voter %d leaves first, want 1", out.NodeID)
	}
	m.settle(600)
}
