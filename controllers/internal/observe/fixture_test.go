package observe

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// appending builds a reconcile of a single voter whose log ends at end.
func appending(at time.Time, end int64) *scope {
	mq := fixture.Quorum()
	return &scope{Snapshot: Snapshot{Quorum: mq, Obs: fixture.SingleVoter(WantOf(mq, "image"), at, end)}}
}

// trouble builds a reconcile of three voters, led by voter 1, after a change to their Pods and
// responses. A member that does not respond is nil.
func trouble(change func(s *scope, responses []*status.Member)) *scope {
	mq := fixture.Quorum()
	o, responses := fixture.ThreeVoters(WantOf(mq, "image"))
	s := &scope{Snapshot: Snapshot{Quorum: mq, Obs: o}}
	change(s, responses)

	responses = fixture.Responding(responses)
	s.Obs.View = ViewOf(responses, fixture.Now)
	s.Obs.Survivors = SurvivorsOf(responses)
	return s
}

// scopeWithRevision returns the scope of quorum q, which has one stored revision to build Pods from.
func scopeWithRevision(t *testing.T) *scope {
	t.Helper()
	mq := fixture.Quorum()
	return &scope{Snapshot: Snapshot{Quorum: mq, Revisions: []appsv1.ControllerRevision{fixture.Revision(t, mq)}}}
}
