package controllers

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// In each case the quorum has had the images old and new, and spec.image, which was new, has just been removed.
func TestRemovingTheImage(t *testing.T) {
	type lastStatus = v1alpha1.MetadataQuorumStatus
	for name, c := range map[string]struct {
		stable, previous string // their images
		change           func(*lastStatus)
		image, event     string
	}{
		"during the update":             {stable: "old", image: "old", event: "Normal ImageReverted"},
		"after it":                      {stable: "new", previous: "old", image: "new", event: "Warning ImageKept"},
		"after a revert":                {stable: "new", image: "new", event: "Warning ImageKept"},
		"without a stable revision":     {image: "new"},
		"before this operator ran":      {stable: "old", change: func(s *lastStatus) { s.ImageSource = nil }, image: "new"},
		"along with a change of policy": {stable: "old", change: func(s *lastStatus) { s.Effective.UpgradePolicy = v1alpha1.UpgradeFollow }, image: "new"},
	} {
		t.Run(name, func(t *testing.T) {
			last := reconciled(lastStatus{}, noTrouble)
			last.Image, last.ImageSource = "new", &v1alpha1.ImageSourceStatus{From: v1alpha1.ImageFromSpec}
			if c.change != nil {
				c.change(&last)
			}
			// The second reconcile finds the same revisions, as in a paused quorum, and must come to the same result.
			for _, event := range []string{c.event, ""} {
				s := after(last, noTrouble)
				names := map[string]string{}
				for i, image := range []string{"old", "new"} {
					stored, err := resources.Render(s.mq, "cluster", image)
					if err != nil {
						t.Fatal(err)
					}
					s.revisions = append(s.revisions, *resources.Revision(s.mq, stored, int64(i)))
					names[image] = s.revisions[i].Name
				}
				s.obs.Memory.Update.StableRevision, s.obs.Memory.Update.PreviousRevision = names[c.stable], names[c.previous]
				if err := s.resolveImage(); err != nil || s.image != c.image {
					t.Fatalf("the image is %q, %v; want %s", s.image, err, c.image)
				}
				next := statusOf(s, plan.Next(s.obs), nil)
				events := strings.Join(announced(s, last, next), "\n")
				if !strings.HasPrefix(events, event) || (event == "") != (events == "") {
					t.Errorf("the events are %q, want %q", events, event)
				}
				s.obs.Identity.Baseline = &plan.Baseline{Spec: 3, Set: 3}
				message := plan.Next(s.obs).Message
				if strings.Contains(message, "keep the image") != strings.HasSuffix(c.event, "Kept") || strings.HasSuffix(message, "to old") != (c.previous != "") {
					t.Errorf("Ready says: %s", message)
				}
				last = next
			}
		})
	}
}

// A revision's name is its image and a digit. The revisions lack their content, as large ones do in the cache.
func TestRemovingAnImageOfSeveralRevisions(t *testing.T) {
	type members = []v1alpha1.MemberStatus
	kept := func(earlier string) v1alpha1.ImageSourceStatus {
		return v1alpha1.ImageSourceStatus{From: v1alpha1.ImageFromMembers, Earlier: earlier}
	}
	reverted := v1alpha1.ImageSourceStatus{From: v1alpha1.ImageFromRevert}
	created := map[string]int64{"a1": 1, "b1": 2, "c1": 3, "b2": 4, "b3": 5}
	b1, b2 := v1alpha1.MemberStatus{Revision: "b1", Ready: true}, v1alpha1.MemberStatus{Revision: "b2", Ready: true}
	for name, c := range map[string]struct {
		stored, stable, previous string
		voters                   members
		want                     v1alpha1.ImageSourceStatus
	}{
		"all voters run it":  {stored: "a1 b1 b2", stable: "a1", voters: members{b1, b1, b2}, want: kept("a")},
		"one restarts":       {stored: "a1 b1 b2", stable: "a1", voters: members{b1, {Revision: "b2"}, b2}, want: kept("a")},
		"one is old":         {stored: "a1 b1 b2", stable: "a1", voters: members{b1, b2, {Revision: "a1", Ready: true}}, want: reverted},
		"one fails":          {stored: "a1 b1", stable: "a1", voters: members{b1, b1, {Revision: "b1", Reason: "ErrImagePull"}}, want: reverted},
		"none has started":   {stored: "a1 b1", stable: "a1", voters: members{{Revision: "b1"}}, want: reverted},
		"later changes":      {stored: "a1 b1 b2 b3", stable: "b3", previous: "b2", want: kept("a")},
		"a reverted upgrade": {stored: "a1 c1 b1 b2", stable: "b2", previous: "b1", want: kept("a")},
		"no other image":     {stored: "b1 b2", stable: "b2", previous: "b1", want: kept("")},
	} {
		t.Run(name, func(t *testing.T) {
			last := reconciled(v1alpha1.MetadataQuorumStatus{}, noTrouble)
			last.Image, last.ImageSource = "b", &v1alpha1.ImageSourceStatus{From: v1alpha1.ImageFromSpec}
			last.Members = members{{Role: v1alpha1.RoleObserver, Revision: "a1"}}
			for _, m := range c.voters {
				m.Role = v1alpha1.RoleVoter
				last.Members = append(last.Members, m)
			}
			s := after(last, noTrouble)
			for rev := range strings.FieldsSeq(c.stored) {
				s.revisions = append(s.revisions, appsv1.ControllerRevision{
					ObjectMeta: metav1.ObjectMeta{Name: rev, CreationTimestamp: metav1.Unix(created[rev], 0)},
				})
			}
			s.load = func(rev *appsv1.ControllerRevision) error {
				stored, err := resources.Render(s.mq, "cluster", rev.Name[:1])
				if err == nil {
					rev.Data = resources.Revision(s.mq, stored, 1).Data
				}
				return err
			}
			s.obs.Memory.Update.StableRevision, s.obs.Memory.Update.PreviousRevision = c.stable, c.previous
			if err := s.resolveImage(); err != nil {
				t.Fatal(err)
			}
			if s.imageSource == nil || *s.imageSource != c.want || (s.image == "a") != (c.want == reverted) {
				t.Errorf("the image is %s from %+v, want %+v", s.image, s.imageSource, c.want)
			}
		})
	}
}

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
			revision := resources.Revision(s.mq, &resources.Stored{Image: name, Properties: "x=y"}, 1)
			revision.Name = name
			s.revisions = append(s.revisions, *revision)
		}
		s.obs.Revision.Name, s.obs.Memory.Update.StableRevision = c.wanted, "a"
		s.obs.Pods[0].Revision, s.obs.Pods[1].Revision, s.obs.Pods[2].Revision = "a", "a", c.voter2
		next := statusOf(s, plan.Next(s.obs), nil)
		got := strings.Join(announced(s, last, next), "\n")
		if !strings.HasSuffix(got, c.event) || (c.event != "") != strings.Contains(got, "RolloutStarted") {
			t.Errorf("with revision %s, the events are %q, want %q", c.wanted, got, c.event)
		}
		last = next
	}
}
