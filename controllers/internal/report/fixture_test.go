package report

import (
	"context"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/act"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// appending builds a reconcile of a single voter whose log ends at end.
func appending(at time.Time, end int64) *scope {
	mq := fixture.Quorum()
	return &scope{Snapshot: observe.Snapshot{Quorum: mq, Obs: fixture.SingleVoter(observe.WantOf(mq, "image"), at, end)}}
}

// trouble builds a reconcile of three voters, led by voter 1, after a change to their Pods and
// responses. A member that does not respond is nil.
func trouble(change func(s *scope, responses []*status.Member)) *scope {
	mq := fixture.Quorum()
	o, responses := fixture.ThreeVoters(observe.WantOf(mq, "image"))
	s := &scope{Snapshot: observe.Snapshot{Quorum: mq, Obs: o}}
	change(s, responses)

	responses = fixture.Responding(responses)
	s.Obs.View = observe.ViewOf(responses, fixture.Now)
	s.Obs.Survivors = observe.SurvivorsOf(responses)
	return s
}

// scopeWithRevision returns the scope of quorum q, which has one stored revision to build Pods from.
func scopeWithRevision(t *testing.T) *scope {
	t.Helper()
	mq := fixture.Quorum()
	return &scope{Snapshot: observe.Snapshot{Quorum: mq, Revisions: []appsv1.ControllerRevision{fixture.Revision(t, mq)}}}
}

// forming makes a quorum that has never run. Its voters' format Pods have these phases; "" is no Pod.
func forming(phases ...corev1.PodPhase) troubleChange {
	return func(s *scope, responses []*status.Member) { fixture.Forming(&s.Obs, responses, phases...) }
}

// actOn executes a step against an API server that responds to every creation and patch with this error, which may be nil.
func actOn(t *testing.T, s *scope, step plan.Step, response error) act.Outcome {
	t.Helper()
	create := func(context.Context, client.WithWatch, client.Object, ...client.CreateOption) error { return response }
	patch := func(context.Context, client.WithWatch, client.Object, client.Patch, ...client.PatchOption) error {
		return response
	}
	r := &act.Runner{Client: interceptor.NewClient(nil, interceptor.Funcs{Create: create, Patch: patch}), Reader: &observe.Reader{}}
	return r.Run(t.Context(), &s.Snapshot, step)
}

type troubleChange = func(s *scope, responses []*status.Member)

func noTrouble(*scope, []*status.Member) {}

// after builds the reconcile that follows the one that wrote a status.
func after(previous v1alpha1.MetadataQuorumStatus, change troubleChange) *scope {
	s := trouble(change)
	s.Quorum.Status = previous
	s.Obs.Memory = observe.MemoryOf(s.Quorum)
	return s
}

func reconciled(previous v1alpha1.MetadataQuorumStatus, change troubleChange) v1alpha1.MetadataQuorumStatus {
	s := after(previous, change)
	return statusAfter(s, plan.Next(s.Obs), nil)
}

// statusAfter returns the status after a step that has ended with err.
func statusAfter(s *scope, step plan.Step, err error) v1alpha1.MetadataQuorumStatus {
	s.acted.Err = err
	return statusOf(s, step)
}
