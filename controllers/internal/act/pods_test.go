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

	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// The mark holds the update until a user acts, so a cause that passes by itself must not set it.
func TestOnlyAnExceededQuotaMarksThePodThatFallsBack(t *testing.T) {
	for says, wantMark := range map[string]bool{
		exceededQuota: true,
		"status unknown for quota: tight, resources: pods":         false,
		`failed calling webhook "quota.example.com": no endpoints`: false,
	} {
		s := scopeWithRevision(t)
		wanted := s.Revisions[0].Name
		older := s.Stored(wanted)
		older.Voter.Spec.Containers[0].Resources = corev1.ResourceRequirements{}
		older.Image = "older:1" // names the revision
		s.Revisions = append(s.Revisions, *resources.Revision(s.Quorum, older, 0))

		s.Obs = fixture.SingleVoter(plan.Want{}, fixture.Now, 0)
		s.Obs.Pods, s.Obs.Revision.Name = nil, wanted
		s.Obs.Revisions = []plan.OldRevision{{Name: s.Revisions[1].Name, Config: "u"}}
		s.Obs.Memory = plan.Memory{
			FailingSince: fixture.Now.Add(-time.Hour), WithoutPod: []int32{0},
			PodRevisions: map[string]string{"c0": s.Revisions[1].Name},
		}

		var created []client.Object
		rejected := false
		rejectFirst := func(_ context.Context, _ client.WithWatch, obj client.Object, _ ...client.CreateOption) error {
			if !rejected {
				rejected = true
				return apierrors.NewForbidden(corev1.Resource("pods"), obj.GetName(), errors.New(says))
			}
			created = append(created, obj)
			return nil
		}
		r := &Runner{
			Now: time.Now, Events: event.Recorder{To: &events.FakeRecorder{}},
			Client: interceptor.NewClient(nil, interceptor.Funcs{Create: rejectFirst}),
		}

		err := run(t.Context(), r, s, plan.Step{Actions: []plan.Action{plan.CreateMemberPod{Claim: "c0", Revision: wanted}}})
		if err != nil || len(created) != 1 {
			t.Fatalf("%s: created %d Pods (%v), want one with the older revision", says, len(created), err)
		}
		if mark := created[0].GetAnnotations()[resources.AnnotationOverQuota]; (mark != "") != wantMark {
			t.Errorf("%s: the mark is %q, want one: %t", says, mark, wantMark)
		}
	}
}
