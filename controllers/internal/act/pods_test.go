package act

import (
	"context"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// voterWithFallback returns the scope of a single voter whose Pod has been rejected for long, and the
// step that tries the wanted revision again. The voter's last revision has the image older:1.
func voterWithFallback(t *testing.T) (*scope, plan.Step) {
	t.Helper()
	s := scopeWithRevision(t)
	wanted := s.Revisions[0].Name
	older := s.Stored(wanted)
	older.Image = "older:1" // names the revision
	s.Revisions = append(s.Revisions, *resources.Revision(s.Quorum, older, 0))

	s.Obs = fixture.SingleVoter(plan.Want{}, fixture.Now, 0)
	s.Obs.Pods, s.Obs.Revision.Name = nil, wanted
	s.Obs.Revisions = []plan.OldRevision{{Name: s.Revisions[1].Name, Config: "u"}}
	s.Obs.Memory = plan.Memory{
		FailingSince: fixture.Now.Add(-time.Hour), WithoutPod: []int32{0},
		PodRevisions: map[string]string{"c0": s.Revisions[1].Name},
	}
	return s, plan.Step{Actions: []plan.Action{plan.CreateMemberPod{Claim: "c0", Revision: wanted}}}
}

// admitting returns a Runner whose API server rejects a Pod with the message that objection returns for
// its revision, unless that is empty. It also lists the Pods that were created.
func admitting(objection func(revision string) string) (*Runner, *[]client.Object) {
	var created []client.Object
	create := func(_ context.Context, _ client.WithWatch, obj client.Object, options ...client.CreateOption) error {
		if message := objection(obj.GetAnnotations()[v1alpha1.AnnotationRevision]); message != "" {
			return apierrors.NewForbidden(corev1.Resource("pods"), obj.GetName(), errors.New(message))
		}
		if !isDryRun(options) {
			created = append(created, obj)
		}
		return nil
	}
	return &Runner{
		Now: time.Now, Events: event.Recorder{To: &events.FakeRecorder{}},
		Client: interceptor.NewClient(nil, interceptor.Funcs{Create: create}),
	}, &created
}

// The mark holds the update until a user acts, so a cause that passes by itself must not set it.
func TestOnlyAnExceededQuotaMarksThePodThatFallsBack(t *testing.T) {
	for says, wantMark := range map[string]bool{
		exceededQuota: true,
		"status unknown for quota: tight, resources: pods":         false,
		`failed calling webhook "quota.example.com": no endpoints`: false,
	} {
		s, step := voterWithFallback(t)
		r, created := admitting(func(revision string) string {
			if revision == s.Obs.Revision.Name {
				return says
			}
			return ""
		})

		err := run(t.Context(), r, s, step)
		if err != nil || len(*created) != 1 {
			t.Fatalf("%s: created %d Pods (%v), want one with the older revision", says, len(*created), err)
		}
		if mark := (*created)[0].GetAnnotations()[resources.AnnotationOverQuota]; (mark != "") != wantMark {
			t.Errorf("%s: the mark is %q, want one: %t", says, mark, wantMark)
		}
	}
}

func TestQuotaThatIsFreedBetweenTwoRequestsGoesToThePlannedRevision(t *testing.T) {
	for rejections := range 5 {
		s, step := voterWithFallback(t)
		requests := 0
		r, created := admitting(func(string) string {
			if requests++; requests <= rejections {
				return exceededQuota
			}
			return ""
		})

		for range rejections + 1 {
			if run(t.Context(), r, s, step) == nil {
				break
			}
		}
		if len(*created) != 1 {
			t.Fatalf("after %d rejections: created %d Pods, want one", rejections, len(*created))
		}
		if got := (*created)[0].GetAnnotations()[v1alpha1.AnnotationRevision]; got != s.Obs.Revision.Name {
			t.Errorf("after %d rejections: the Pod has revision %s, want %s", rejections, got, s.Obs.Revision.Name)
		}
	}
}

// The second voter's older revision could take all the quota that the user has just freed for both.
func TestQuotaThatIsFreedBetweenTwoRequestsGoesToTheFirstVoter(t *testing.T) {
	for rejections := range 5 {
		s := scopeWithRevision(t)
		s.Obs.Identity, s.Obs.Memory.Voters = &plan.Identity{Sealed: true}, []int32{0, 1, 2}
		var step plan.Step
		for _, id := range []int32{1, 2} {
			step.Actions = append(step.Actions, plan.CreateMemberPod{NodeID: id, Claim: "data", Revision: s.Revisions[0].Name})
		}
		requests := 0
		r, created := admitting(func(string) string {
			if requests++; requests <= rejections {
				return exceededQuota
			}
			return ""
		})

		for len(*created) == 0 && requests <= rejections {
			if err := run(t.Context(), r, s, step); ignoreRefusal(err) != nil {
				t.Fatal(err)
			}
		}
		if len(*created) != 2 || (*created)[0].GetName() != "q-1" {
			t.Errorf("after %d rejections: created %d Pods, want q-1 and then q-2", rejections, len(*created))
		}
	}
}
