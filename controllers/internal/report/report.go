package report

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/act"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// QuietPeriod is how stale offsets and lag may be in the status. They change constantly, so they cause
// a write at most this often.
const QuietPeriod = 30 * time.Second

// CRDs is what the operator knows about the installed CRDs. The zero value is ready to use.
type CRDs struct {
	// Problem says what the CRDs lack. It is nil until they have been checked, and "" if they are current.
	Problem atomic.Pointer[string]
	// CheckDue asks for a check.
	CheckDue atomic.Bool
}

// Reporter reports the results of reconciles.
type Reporter struct {
	client.StatusClient
	Events        event.Recorder
	CRDs          *CRDs
	RecoveryLists *kube.RecoveryLists // is told of each write

	quorums kube.PerQuorum[quorumState]
}

// quorumState is what a Reporter remembers of one quorum, so that it repeats no event and no write.
type quorumState struct {
	down        bool         // QuorumAvailable has been False since the quorum was last up
	electing    bool         // it is False, but only for an election so far, which no event has reported
	corruptions []corruption // the recent findings that an event has reported
	pruned      *prunedWrite // the last status write, if an outdated CRD has dropped some of its fields

	heldVoterNeverWorked bool // the voter that the leader trial holds has not contributed since it is held
}

// Forget drops the state and the metrics of a deleted quorum.
func (r *Reporter) Forget(key client.ObjectKey) {
	forgetMetrics(key.Namespace, key.Name)
	r.quorums.Forget(key)
}

// scope is what a status is computed from.
type scope struct {
	observe.Snapshot
	acted      act.Outcome
	crdProblem *string // as in CRDs
}

// newScope adds the problems that the actions have met to a copy of the Snapshot.
func newScope(seen *observe.Snapshot, done act.Outcome, crdProblem *string) *scope {
	s := &scope{Snapshot: *seen, acted: done, crdProblem: crdProblem}
	s.Backup.Problem = cmp.Or(done.BackupProblem, s.Backup.Problem)
	if done.SecretsRefused != nil {
		s.Security = new(*s.Security)
		s.Security.Problem = done.SecretsRefused.Problem()
	}
	return s
}

// Quorum writes the status if it has changed, and records events for the changes. It returns the delay
// after which a postponed write is due, or 0.
func (r *Reporter) Quorum(ctx context.Context, seen *observe.Snapshot, step plan.Step, done act.Outcome) (time.Duration, error) {
	s := newScope(seen, done, r.CRDs.Problem.Load())
	next := statusOf(s, step)
	exportMetrics(s.Quorum, &next)
	exportLifetime(s.Quorum, s.Security)
	announces := s.Quorum.DeletionTimestamp == nil // members that stop with the resource are no news
	r.announceCorruption(s)
	stillDown := meta.IsStatusConditionFalse(next.Conditions, v1alpha1.ConditionQuorumAvailable)
	if announces && stillDown && r.quorums.Get(s.Quorum).electing { // an election becomes an outage without a change of the status
		r.announceAvailability(s, &s.Quorum.Status, &next)
	}
	written := r.writtenStatus(s.Quorum, s.Obs.Now)
	if equality.Semantic.DeepEqual(written, next) {
		return 0, nil
	}
	left := QuietPeriod - s.Obs.Now.Sub(lastStatusWrite(s.Quorum))
	// The offsets of Pods that stop for a hibernation cannot be observed again, so write those at once.
	if left > 0 && !plan.MembersStop(s.Obs) && equality.Semantic.DeepEqual(withoutOffsets(written), withoutOffsets(next)) {
		return left, nil
	}
	mq := s.Quorum.DeepCopy()
	// The cache strips the managed fields, so do not send them. The API server then keeps its own.
	mq.Status, mq.ManagedFields = *next.DeepCopy(), nil
	if err := r.Status().Update(ctx, mq); apierrors.IsNotFound(err) {
		return 0, nil // deleted meanwhile
	} else if err != nil {
		return 0, fmt.Errorf("write status: %w", err)
	}
	r.notePruning(mq, next, s.Obs.Now)
	if announces {
		r.announce(s, &s.Quorum.Status, &next)
	}
	return 0, nil
}

// lastStatusWrite returns the time of the last status write, from the managed fields.
func lastStatusWrite(mq *v1alpha1.MetadataQuorum) time.Time {
	var last time.Time
	for _, f := range mq.ManagedFields {
		if f.Subresource == "status" && f.Time != nil && f.Time.After(last) {
			last = f.Time.Time
		}
	}
	return last
}

// withoutOffsets returns the status without the fields that change with every append.
func withoutOffsets(s v1alpha1.MetadataQuorumStatus) v1alpha1.MetadataQuorumStatus {
	c := s.DeepCopy()
	if c.Leader != nil {
		c.Leader.ConfirmedBy = 0 // changes with every missed response
	}
	if c.WaitingSince != nil {
		c.WaitingSince = &metav1.Time{} // changes with every reconcile if an outdated CRD drops it
	}
	if c.Quorum != nil {
		c.Quorum.HighWatermark = 0
		c.Quorum.LogEndOffset = 0
		c.Quorum.MaxLag = 0
	}
	if c.Backup != nil {
		c.Backup.Offset, c.Backup.Time = 0, nil
		c.Backup.CommittedOffset = 0
	}
	if c.Membership != nil {
		c.Membership.Committed = nil
	}
	for i := range c.Members {
		c.Members[i].LogEndOffset = 0
		c.Members[i].Lag = 0
		c.Members[i].Readers = nil
	}
	return *c
}
