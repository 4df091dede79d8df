package controllers

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// reconciledAt is like reconciled, for a later time.
func reconciledAt(elapsed time.Duration, previous v1alpha1.MetadataQuorumStatus, changes ...troubleChange) v1alpha1.MetadataQuorumStatus {
	s := after(previous, func(s *scope, responses []*status.Member) {
		responses[1].Features = []string{status.FeatureVoters}
		s.obs.Identity.Baseline = &plan.Baseline{Spec: 3, Set: 3}
		for _, change := range changes {
			change(s, responses)
		}
	})
	s.obs.Now = passTime.Add(elapsed)
	if s.obs.View != nil {
		s.obs.View.At = s.obs.Now
	}
	return statusOf(s, plan.Next(s.obs), nil)
}

func silentInUpdate(id int32) troubleChange {
	return func(s *scope, responses []*status.Member) {
		s.obs.Pods[0].Revision = "old"
		s.obs.Pods[1].Revision = "old"
		s.obs.PollErrors = map[int32]string{id: "connection refused"}
		responses[id] = nil
	}
}

func TestAWaitStallsAfterTheMemberTimeout(t *testing.T) {
	const timeout = v1alpha1.DefaultMemberTimeout
	newSpec := func(s *scope, _ []*status.Member) { s.mq.Generation++ }
	drain := func(s *scope, _ []*status.Member) {
		s.obs.Pods[0].Terminating = true
		s.obs.Pods[0].TerminatingSince = passTime.Add(2 * timeout)
	}

	for reason, c := range map[string]struct {
		cause troubleChange
		says  string
	}{
		v1alpha1.ReasonQuorumAtStake:     {cause: silentInUpdate(2), says: "q-2 (connection refused)"},
		v1alpha1.ReasonLeaderUnreachable: {cause: silentInUpdate(1), says: "kubectl quorum handoff --to 2 -n ns q"},
		v1alpha1.ReasonClaimDeleting: {says: "kubectl describe pvc -n ns c2", cause: func(s *scope, responses []*status.Member) {
			s.obs.Identity.Replacements = []plan.Replacement{{NodeID: 2, DirectoryID: "dir-2", At: passTime}}
			s.obs.Pods = s.obs.Pods[:2]
			s.obs.Claims[2].Deleting = true
			responses[1].Voters[2].LastCaughtUpMs = time.Hour.Milliseconds()
			responses[2] = nil
		}},
	} {
		t.Run(reason, func(t *testing.T) {
			last := reconciledAt(0, reconciledAt(0, v1alpha1.MetadataQuorumStatus{}), c.cause)
			if last = reconciledAt(timeout, last, c.cause); stallOf(last) != "" {
				t.Fatalf("stalled too early with %s", stallOf(last))
			}

			last = reconciledAt(timeout+time.Second, last, c.cause)
			stalled := meta.FindStatusCondition(last.Conditions, v1alpha1.ConditionStalled)
			if stallOf(last) != reason || !strings.Contains(stalled.Message, c.says) {
				t.Fatalf("got %+v, want a stall that says %q", stalled, c.says)
			}

			if got := stallOf(reconciledAt(2*timeout, last, c.cause, drain)); got != reason {
				t.Errorf("a drain turns the stall into %q", got)
			}
			if got := stallOf(reconciledAt(2*timeout, last, c.cause, newSpec)); got != "" {
				t.Errorf("a new spec stalls at once with %s", got)
			}
			if got := reconciledAt(2*timeout, last); stallOf(got) != "" || got.WaitingSince != nil {
				t.Errorf("without its cause, the stall is %q and waitingSince %v", stallOf(got), got.WaitingSince)
			}
		})
	}
}

func TestSomeWaitsHaveNoLimit(t *testing.T) {
	for name, changes := range map[string][]troubleChange{
		"a running restore":  {restoring(corev1.PodRunning)},
		"a running recovery": {converting(corev1.PodRunning)},
		"a pause":            {silentInUpdate(1), func(s *scope, _ []*status.Member) { s.obs.Want.Paused = true }},
	} {
		first := reconciledAt(0, v1alpha1.MetadataQuorumStatus{}, changes...)
		if got := stallOf(reconciledAt(24*time.Hour, first, changes...)); got != "" {
			t.Errorf("%s stalls with %s", name, got)
		}
	}
}
