package report

import (
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/act"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func stallOf(s v1alpha1.MetadataQuorumStatus) string {
	if c := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionStalled); c != nil {
		return c.Reason
	}
	return ""
}

func restoring(phase corev1.PodPhase) troubleChange {
	return func(s *scope, responses []*status.Member) {
		o := &s.Obs
		o.Identity.Voters, o.Claims, o.Want.Restore = o.Identity.Voters[:1], o.Claims[:1], &plan.Restore{}
		o.Identity.Voters[0].Restore = true
		o.Claims[0].Initial = o.Identity.Voters
		forming(phase)(s, responses)
	}
}

func converting(phase corev1.PodPhase) troubleChange {
	return func(s *scope, responses []*status.Member) {
		clear(responses)
		o := &s.Obs
		o.Claims, o.Pods, o.Request = o.Claims[2:], nil, &plan.Request{Accepted: "v"}
		o.Claims[0].Recovery = &plan.Recovery{Verdict: "v", NodeID: 2}
		if phase != "" {
			o.RecoverPods = []plan.FormatPod{{NodeID: 2, Claim: "c2", ClaimUID: "u-c2", Phase: phase, Created: fixture.Now, Finished: fixture.Now}}
		}
	}
}

// secondVoter makes voter 2 unready, and then changes its Pod.
func secondVoter(change func(*plan.Pod)) troubleChange {
	return func(s *scope, responses []*status.Member) {
		p := &s.Obs.Pods[2]
		p.Ready, p.UnreadySince, responses[2] = false, fixture.Now.Add(-2*time.Minute), nil
		change(p)
	}
}

func TestARetryDoesNotEraseTheFailureThatItRetries(t *testing.T) {
	const failed, pending, running, succeeded = corev1.PodFailed, corev1.PodPending, corev1.PodRunning, corev1.PodSucceeded
	restarted := secondVoter(func(*plan.Pod) {})
	recreated := secondVoter(func(p *plan.Pod) { p.Phase, p.Running, p.Created = pending, false, fixture.Now })
	deleted := func(s *scope, responses []*status.Member) { s.Obs.Pods, responses[2] = s.Obs.Pods[:2], nil }
	crashed := func(code string) troubleChange {
		return secondVoter(func(p *plan.Pod) { p.Running, p.Problem, p.ErrorCode = false, "CrashLoopBackOff", code })
	}
	for name, c := range map[string]struct {
		reason  string
		failure troubleChange
		retry   []troubleChange
		success troubleChange
	}{
		"a format": {
			reason: v1alpha1.ReasonFormatFailed, failure: forming(failed, pending, pending), success: forming(succeeded, pending, pending),
			retry: []troubleChange{forming("", pending, pending), forming(pending, succeeded, pending), forming(running, succeeded, pending)},
		},
		"a restore": {
			reason: v1alpha1.ReasonRestoreFailed, failure: restoring(failed), success: restoring(succeeded),
			retry: []troubleChange{restoring(""), restoring(pending), restoring(running)},
		},
		"a recovery": {
			reason: v1alpha1.ReasonRecovering, failure: converting(failed), success: converting(succeeded),
			retry: []troubleChange{converting(""), converting(pending), converting(running)},
		},
		"a Pod that the kubelet rejects": {
			reason: v1alpha1.ReasonMemberNotReady, retry: []troubleChange{deleted, recreated}, success: noTrouble,
			failure: secondVoter(func(p *plan.Pod) { p.Phase, p.Running, p.Rejected, p.Created = failed, false, true, fixture.Now }),
		},
		"a crash loop":                    {reason: v1alpha1.ReasonMemberNotReady, failure: crashed(""), retry: []troubleChange{restarted}, success: noTrouble},
		"a crash loop with an error code": {reason: "NotWritable", failure: crashed("NOT_WRITABLE"), retry: []troubleChange{restarted}, success: noTrouble},
		"a full disk whose member misses a poll": {
			reason: v1alpha1.ReasonDiskFull, retry: []troubleChange{restarted}, success: noTrouble,
			failure: func(s *scope, responses []*status.Member) {
				diskFull(s, responses, 2)
				s.Obs.Pods[2].UnreadySince = fixture.Now.Add(-2 * time.Minute)
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			last := reconciled(v1alpha1.MetadataQuorumStatus{}, c.failure)
			if got := stallOf(last); got != c.reason {
				t.Fatalf("the failure stalls with %q, want %s: %v", got, c.reason, last.Conditions)
			}
			for i, retry := range c.retry {
				edited := *last.DeepCopy() // a status of the previous spec
				edited.ObservedGeneration--
				meta.FindStatusCondition(edited.Conditions, v1alpha1.ConditionStalled).ObservedGeneration--
				if got := stallOf(reconciled(edited, retry)); got != "" {
					t.Errorf("step %d of the retry stalls with %s under a new spec", i, got)
				}
				last = reconciled(last, retry)
				if ready := meta.FindStatusCondition(last.Conditions, v1alpha1.ConditionReady); stallOf(last) != c.reason || ready.Reason != c.reason {
					t.Fatalf("step %d of the retry: Stalled has the reason %q and Ready %s, want %s", i, stallOf(last), ready.Reason, c.reason)
				}
			}
			if got := stallOf(reconciled(last, c.success)); got != "" {
				t.Errorf("the success still stalls with %s", got)
			}
		})
	}
}

// inElection adds an election to a change.
func inElection(change troubleChange) troubleChange {
	return func(s *scope, responses []*status.Member) {
		change(s, responses)
		leaderGone(responses)
	}
}

// Each reconcile reads only the status, so this also holds across a restart of the operator.
func TestAStallLastsThroughAnElectionAndEndsWithItsCause(t *testing.T) {
	unreachable := func(ids ...int) troubleChange {
		return func(s *scope, responses []*status.Member) {
			for _, id := range ids {
				s.Obs.Pods[id].Ready, s.Obs.Pods[id].Silent, responses[id] = false, true, nil
			}
		}
	}
	for name, c := range map[string]struct {
		reason      string
		cause       troubleChange
		needsLeader bool // only a leader can show that the cause is gone
	}{
		"one unreachable node":  {reason: v1alpha1.ReasonNodeNotReady, cause: unreachable(2)},
		"two unreachable nodes": {reason: v1alpha1.ReasonNodeNotReady, cause: inElection(unreachable(0, 2))},
		"a crash":               {reason: "NotWritable", cause: func(s *scope, r []*status.Member) { crash(s, r, 2, "NOT_WRITABLE") }},
		"an unknown cause":      {reason: v1alpha1.ReasonMemberNotReady, cause: secondVoter(func(p *plan.Pod) { p.UnreadySince = fixture.Now.Add(-time.Hour) })},
		"a Pod on a lost node": {
			reason: v1alpha1.ReasonTerminatingOnLostNode,
			cause:  secondVoter(func(p *plan.Pod) { p.Terminating, p.TerminatingSince = true, fixture.Now.Add(-time.Hour) }),
		},
		"a name conflict": {reason: v1alpha1.ReasonNameConflict, cause: func(s *scope, _ []*status.Member) {
			s.Obs.Conflicts = []plan.Conflict{{Kind: plan.KindService, Name: "q-peers"}}
		}},
		"a cordoned node": {reason: v1alpha1.ReasonNodeCordoned, cause: func(s *scope, _ []*status.Member) {
			s.Obs.Pods[2].Revision, s.Obs.Claims[2].PinnedTo = "old", plan.PinnedNode{Name: "n", Cordoned: true}
		}},
		"a volume that cannot grow": {reason: v1alpha1.ReasonVolumeNotGrown, cause: func(s *scope, _ []*status.Member) {
			s.Obs.Claims[0].Volume, s.Obs.Claims[0].Asked, s.Obs.Claims[0].Resize.GaveUp = 1, s.Obs.Want.Size, true
		}},
		"a missing Secret": {reason: v1alpha1.ReasonInvalidSecret, cause: func(s *scope, _ []*status.Member) {
			s.Obs.Security.Pending = plan.Finding{Reason: v1alpha1.ReasonInvalidSecret, Stalled: true}
		}},
		"the data limit": {reason: v1alpha1.ReasonDataLimitReached, needsLeader: true, cause: func(_ *scope, r []*status.Member) {
			r[1].Disk.DataLimitBytes, r[1].Disk.DataBytes = 1, 2
		}},
	} {
		t.Run(name, func(t *testing.T) {
			last := reconciled(v1alpha1.MetadataQuorumStatus{}, noTrouble)
			for i, change := range []troubleChange{c.cause, inElection(c.cause), inElection(c.cause), c.cause} {
				if last = reconciled(last, change); stallOf(last) != c.reason {
					t.Fatalf("reconcile %d stalls with %q, want %s", i, stallOf(last), c.reason)
				}
			}
			s := after(last, c.cause)
			if got := stallOf(statusAfter(s, plan.Next(s.Obs), errors.New("the API server is down"))); got != c.reason {
				t.Errorf("a failed request turns the stall into %q", got)
			}
			last = reconciled(last, inElection(noTrouble))
			if kept := stallOf(last) != ""; kept != c.needsLeader {
				t.Errorf("without its cause and without a leader, the stall is %q", stallOf(last))
			}
			if ready := meta.FindStatusCondition(last.Conditions, v1alpha1.ConditionReady); ready.Reason != v1alpha1.ReasonNoLeader {
				t.Errorf("the stall hides an election: Ready has the reason %s", ready.Reason)
			}
			if last = reconciled(last, noTrouble); stallOf(last) != "" || last.Stall != nil {
				t.Errorf("a healthy quorum has the stall %q, %+v", stallOf(last), last.Stall)
			}
		})
	}
}

func TestARejectionLastsUntilTheRequestGetsAnotherVerdict(t *testing.T) {
	resize := plan.ResizeClaim{Name: "c0"}
	rejection := &act.Refusal{Reason: v1alpha1.ReasonVolumeNotGrown, Stalled: true, Request: plan.Describe("q", resize)}
	stalled := statusAfter(trouble(noTrouble), plan.Step{Reason: v1alpha1.ReasonResizingStorage}, rejection)
	for name, c := range map[string]struct {
		change    troubleChange
		err       error
		succeeded bool
		lasts     bool
	}{
		"it fails":                          {change: noTrouble, err: errors.New("the API server is down"), lasts: true},
		"the operator gives up on it":       {change: noTrouble, err: &act.Refusal{Reason: v1alpha1.ReasonViewStale, Unanswered: true}, lasts: true},
		"it is not sent during an election": {change: inElection(noTrouble), lasts: true},
		"it succeeds during an election":    {change: inElection(noTrouble), succeeded: true},
		"it is no longer needed":            {change: noTrouble},
	} {
		s := after(stalled, c.change)
		if c.succeeded {
			s.acted.Results.Record(resize, plan.Succeeded)
		}
		if got := stallOf(statusAfter(s, plan.Next(s.Obs), c.err)); (got == rejection.Reason) != c.lasts {
			t.Errorf("%s: the stall is %q", name, got)
		}
	}
}

func TestAStallOfAnOlderOperatorLastsUntilThereIsALeader(t *testing.T) {
	old := statusAfter(trouble(noTrouble), plan.Step{Reason: v1alpha1.ReasonReplacedTwice, Stalled: true}, nil)
	election := reconciled(old, inElection(noTrouble))
	if old.Stall != nil || stallOf(election) != v1alpha1.ReasonReplacedTwice || stallOf(reconciled(election, noTrouble)) != "" {
		t.Errorf("during the election the stall is %q, and then %q", stallOf(election), stallOf(reconciled(election, noTrouble)))
	}
}

func TestAFailedMemberKeepsOnlyItsOwnStall(t *testing.T) {
	both := reconciled(v1alpha1.MetadataQuorumStatus{}, func(s *scope, responses []*status.Member) {
		crash(s, responses, 0, "")
		crash(s, responses, 2, "")
	})
	if both.Stall == nil || both.Stall.NodeID == nil || *both.Stall.NodeID != 0 {
		t.Fatalf("status.stall is %+v, want member 0", both.Stall)
	}
	if got := reconciled(both, secondVoter(func(*plan.Pod) {})); stallOf(got) != "" {
		t.Errorf("member 0 is ready, and the status still says: %s", meta.FindStatusCondition(got.Conditions, v1alpha1.ConditionStalled).Message)
	}
}

func TestReadyNamesTheObjectsOfAnEarlierQuorum(t *testing.T) {
	s := reconciled(v1alpha1.MetadataQuorumStatus{}, func(s *scope, responses []*status.Member) {
		clear(responses)
		s.Obs.Identity, s.Obs.Claims, s.Obs.Pods = nil, nil, nil
		s.Obs.Conflicts = []plan.Conflict{{Kind: plan.KindPod, Name: "q-0", OldOwner: true}}
	})
	if c := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady); c.Reason != v1alpha1.ReasonOldOwner || !strings.Contains(c.Message, "Pod q-0") {
		t.Errorf("Ready is %+v, want the reason OldOwner and the Pod's name", c)
	}
}

func TestAVolumeThatStaysUnreadableStallsTheUpdate(t *testing.T) {
	unreadableAfter := func(d time.Duration) troubleChange {
		return func(s *scope, _ []*status.Member) {
			s.Obs.Pods[2].Revision, s.Obs.Claims[2].PinnedTo.Unknown = "old", true
			if since := s.Obs.Now.Add(-d); d > 0 {
				s.Quorum.Status.ObservedGeneration = s.Quorum.Generation
				s.Quorum.Status.WaitingSince = kube.TimePointer(since)
			}
		}
	}
	s := trouble(unreadableAfter(0))
	first := statusAfter(s, plan.Next(s.Obs), nil)
	fixture.ExpectCondition(t, &first, false, v1alpha1.ReasonApplying, "cannot read the PV of PVC c2")
	if first.WaitingSince == nil {
		t.Error("the status does not record since when the read fails")
	}
	s = trouble(unreadableAfter(s.Obs.Want.MemberTimeout + time.Second))
	later := statusAfter(s, plan.Next(s.Obs), nil)
	fixture.ExpectCondition(t, &later, true, v1alpha1.ReasonApplying, "cannot read the PV of PVC c2")
	if got := stallOf(reconciled(later, noTrouble)); got != "" {
		t.Errorf("a successful read leaves the stall %s", got)
	}
}

func TestFormatPodsThatWaitAreCalledHarmless(t *testing.T) {
	s := reconciled(v1alpha1.MetadataQuorumStatus{}, forming(corev1.PodSucceeded, corev1.PodSucceeded, corev1.PodPending))
	fixture.ExpectCondition(t, &s, false, v1alpha1.ReasonBootstrapping, "CrashLoopBackOff are harmless")
	if !strings.Contains(s.Members[0].Message, "restarts are harmless") || !strings.Contains(s.Members[2].Message, "waiting for Pod q-2-format") {
		t.Errorf("the members are %+v", s.Members)
	}
}
