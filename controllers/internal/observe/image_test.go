package observe

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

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
			s := trouble(func(*scope, []*status.Member) {})
			last := &s.Quorum.Status
			last.Effective = v1alpha1.Effective(&s.Quorum.Spec)
			last.Image, last.ImageSource = "b", &v1alpha1.ImageSourceStatus{From: v1alpha1.ImageFromSpec}
			last.Members = members{{Role: v1alpha1.RoleObserver, Revision: "a1"}}
			for _, m := range c.voters {
				m.Role = v1alpha1.RoleVoter
				last.Members = append(last.Members, m)
			}
			s.Obs.Memory = MemoryOf(s.Quorum)
			for rev := range strings.FieldsSeq(c.stored) {
				s.Revisions = append(s.Revisions, appsv1.ControllerRevision{
					ObjectMeta: metav1.ObjectMeta{Name: rev, CreationTimestamp: metav1.Unix(created[rev], 0)},
				})
			}
			s.load = func(rev *appsv1.ControllerRevision) error {
				stored, err := resources.Render(s.Quorum, "cluster", rev.Name[:1])
				if err == nil {
					rev.Data = resources.Revision(s.Quorum, stored, 1).Data
				}
				return err
			}
			s.Obs.Memory.Update.StableRevision, s.Obs.Memory.Update.PreviousRevision = c.stable, c.previous
			if err := s.resolveImage(); err != nil {
				t.Fatal(err)
			}
			if s.ImageSource == nil || *s.ImageSource != c.want || (s.Image == "a") != (c.want == reverted) {
				t.Errorf("the image is %s from %+v, want %+v", s.Image, s.ImageSource, c.want)
			}
		})
	}
}
