package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// This file names the cause of a wait that has lasted too long, and the next command. The wait
// itself often shows only a symptom, such as too few voters that are caught up.

// waitCause is something that can keep the operator waiting forever.
type waitCause struct {
	check Check
	// reasons are those of the waits that it can explain. Nil stands for all.
	reasons []string
	find    func(Observation) Finding
}

// waitCauses are tried in order.
var waitCauses = []waitCause{
	{check: "SilentLeader", find: silentLeader},
	{check: "SilentMajority", find: silentMajority},
	{check: "FailingHandoff", find: failingHandoff, reasons: []string{v1alpha1.ReasonHandingOff, v1alpha1.ReasonHandoffBackoff}},
	{check: "RestartedTrial", find: restartedTrial, reasons: []string{v1alpha1.ReasonLeaderTrial}},
	{check: "TaintedNode", find: taintedNode, reasons: []string{v1alpha1.ReasonNodeCordoned}},
	{check: "HeldClaim", find: heldClaim},
	{check: "FailedVoter", find: failedVoter},
	{check: "SilentFollower", find: silentFollower, reasons: []string{
		v1alpha1.ReasonQuorumAtStake, v1alpha1.ReasonVoterLost, v1alpha1.ReasonNoCaughtUpSuccessor,
	}},
}

// overdue returns the stall for a wait that has lasted longer than rollout.memberTimeout, or the zero value.
// The clock only starts a stall. Once it has a cause, recheckWait keeps it.
func overdue(o Observation, step Step, out Outcome) Finding {
	limit := o.Want.MemberTimeout
	if o.handoffRunning() && o.Memory.HandoffFailures == 0 {
		limit += o.Want.HandoffCatchUp + o.Want.HandoffMaxPause // these can be longer, and a retry gets no more time
	}

	// Some gates open after memberTimeout too, and their action may have to follow a change of a PDB.
	// That still needs a limit, because another controller may keep undoing the change.
	aboutToEnd := slices.ContainsFunc(step.Actions, func(a Action) bool { return isProgress(o, a) && out.Results.postponed(o, a) })
	if aboutToEnd && !out.Earlier.Stalled {
		limit *= 2
	}

	since := WaitingSince(o, step, out)
	if since.IsZero() || o.Now.Sub(since) <= limit {
		return Finding{}
	}
	return overdueStall(o, step, causeOfWait(o, step))
}

// recheckWait returns the stall of an overdue wait while its check still finds the cause. One that names no
// cause has nothing to check, and lasts only as long as its wait.
func recheckWait(o Observation, step Step, stall Finding) Finding {
	c := stall.Check.waitCause()
	if c == nil || Done(step.Reason) {
		return Finding{}
	}

	cause := c.find(o)
	if cause.Cause() == Absent {
		return Finding{}
	}
	cause.Subject = stall.Subject
	return overdueStall(o, step, cause)
}

func overdueStall(o Observation, step Step, cause Finding) Finding {
	return Finding{
		Subject: cause.Subject, Reason: cause.Reason, Stalled: true, ExplainsOutage: step.ExplainsOutage,
		Message: fmt.Sprintf("no progress for more than %s (rollout.memberTimeout): %s", o.Want.MemberTimeout, cause.Message),
	}
}

func causeOfWait(o Observation, step Step) Finding {
	if step.Check == "" && len(step.Actions) > 0 {
		return Finding{
			Subject: Subject{Check: checkRoutine}, Reason: step.Reason,
			Message: fmt.Sprintf("the operator has to %s again and again, so another controller or a webhook may be undoing that. "+
				"To list the webhooks, run: kubectl get mutatingwebhookconfigurations", Describe(o.Want.Name, step.Actions[0])),
		}
	}

	for _, c := range waitCauses {
		explains := c.reasons == nil || slices.Contains(c.reasons, step.Reason)
		if f := c.find(o); explains && f.Reason != "" {
			f.Subject = Subject{Check: c.check}
			return f
		}
	}

	look := o.describeMembersCommand()
	if v := o.View; v != nil && v.Leader >= 0 && (!v.Committed || !v.VotersCommitted || v.Change != nil) {
		look = o.logsCommand(v.Leader)
	}
	return Finding{Subject: Subject{Check: checkWait}, Reason: step.Reason, Message: step.Message + ". To find out why, run: " + look}
}

// OfWait reports whether the check is that of an overdue wait. Only the operator's status shows such a stall.
func (c Check) OfWait() bool { return c == checkWait || c == checkRoutine || c.waitCause() != nil }

// waitCause returns the check's row in waitCauses, or nil.
func (c Check) waitCause() *waitCause {
	if i := slices.IndexFunc(waitCauses, func(cause waitCause) bool { return cause.check == c }); i >= 0 {
		return &waitCauses[i]
	}
	return nil
}

// votersMatchSpec reports whether no voter has to be restarted, added, removed or replaced.
func votersMatchSpec(o Observation) bool {
	if !LeaderConfirmed(o) || len(o.View.Voters) != o.wantedVoters() || len(outdatedVoters(o)) > 0 {
		return false
	}
	return !slices.ContainsFunc(voterSet(o), func(m member) bool {
		return !o.contributes(m) || m.claimDeleting() || (o.Want.Migrate && o.mismatched(m))
	})
}

func silentLeader(o Observation) Finding {
	if o.View == nil || unreachableLeader(o).Reason == "" {
		return Finding{}
	}

	silent := silentVoters(o)
	if len(voterSet(o))-len(silent) < majority(o) { // no majority could confirm another leader either
		return Finding{}
	}

	leader := o.View.Unreachable
	return Finding{
		Reason: v1alpha1.ReasonLeaderUnreachable,
		Message: fmt.Sprintf("leader %s does not respond to the operator%s. %s. To go on with another leader, run: %s",
			o.podName(leader.NodeID), parenthesis(o.PollErrors[leader.NodeID]), checkNetwork, o.handoffCommandFrom(leader)),
	}
}

// handoffCommandFrom returns the command for a handoff to a follower that responds, if possible an updated one.
func (o Observation) handoffCommandFrom(leader *FollowedLeader) string {
	updated := slices.IndexFunc(leader.Followers, func(id int32) bool { return o.pod(id) != nil && !o.outdated(o.pod(id)) })
	return o.handoffCommandTo([]Progress{{NodeID: leader.Followers[max(updated, 0)]}})
}

func silentMajority(o Observation) Finding {
	silent := silentVoters(o)
	if len(silent) == 0 || len(voterSet(o))-len(silent) >= majority(o) {
		return Finding{}
	}
	return Finding{Reason: v1alpha1.ReasonLeaderNotConfirmed, Message: "no majority confirms a leader. " + o.describeSilence(silent)}
}

// silentFollower also finds a voter that is not ready, because only its response shows that a restart has helped.
func silentFollower(o Observation) Finding {
	voters := voterSet(o)
	absent := slices.IndexFunc(voters, func(m member) bool { return !o.responds(m) })
	if absent < 0 || votersMatchSpec(o) {
		return Finding{}
	}

	message := "too few voters confirm the leader for the next step. "
	silent := silentVoters(o)
	if len(silent) == 0 {
		message += fmt.Sprintf("Voter %s is not ready, and does not respond to the operator. To find out why, run: %s",
			o.podName(voters[absent].id), o.describeMembersCommand())
		return Finding{Reason: v1alpha1.ReasonQuorumAtStake, Message: message}
	}

	message += o.describeSilence(silent)
	// The rollout restarts such a voter by itself, unless it keeps that one for a revert.
	if i := slices.IndexFunc(silent, func(m member) bool { return o.outdated(m.pod) && o.mayDeletePod(m) }); i >= 0 {
		message += fmt.Sprintf(". The operator keeps %s on its revision as the way back. If the spec has its fix, run: %s",
			silent[i].pod.Name, o.deletePodCommand(silent[i]))
	}
	return Finding{Reason: v1alpha1.ReasonQuorumAtStake, Message: message}
}

// silentVoters returns the voters that are ready, but do not respond to the operator.
func silentVoters(o Observation) []member {
	return slices.DeleteFunc(voterSet(o), func(m member) bool { return !m.pod.mayServe() || !m.pod.Ready || o.responds(m) })
}

const checkNetwork = "Check that no node, NetworkPolicy or recent change of the spec keeps the operator from ports 8080 and 9091"

func (o Observation) describeSilence(silent []member) string {
	var names []string
	for _, m := range silent {
		names = append(names, m.pod.Name+parenthesis(o.PollErrors[m.id]))
	}
	return fmt.Sprintf("These voters are ready, but do not respond to the operator: %s. %s: %s", list(names), checkNetwork,
		shellquote.Command("kubectl get pods,networkpolicies -n %s -o wide", o.Want.Namespace))
}

func failingHandoff(o Observation) Finding {
	h := o.Handoff
	if h == nil || h.Succeeded || o.Memory.HandoffFailures == 0 {
		return Finding{}
	}
	if v := o.View; v != nil && v.Leader >= 0 && v.Leader != h.From {
		return Finding{}
	}

	message := fmt.Sprintf("the handoff from leader %s keeps failing%s. Raise maxPause or catchUpTimeout in rollout.handoff, "+
		"or look for the cause with %s", o.podName(h.From), handoffReason(o), o.logsCommand(h.From))
	var election string
	for _, m := range voterSet(o) {
		if m.id == h.From && o.mayDeletePod(m) {
			election = ". To go on with an election and without a trial, run: " + o.deletePodCommand(m)
		}
	}
	return Finding{Reason: v1alpha1.ReasonHandoffBackoff, Message: message + election}
}

func restartedTrial(o Observation) Finding {
	if o.update().TrialRestarts <= maxTrialRestarts {
		return Finding{}
	}
	return Finding{
		Reason: v1alpha1.ReasonLeadershipUnstable,
		Message: fmt.Sprintf("elections have restarted the leader trial more than %d times. To go back, revert the spec. "+
			"To finish the update, lower rollout.leaderTrial. To list the elections, run: %s", maxTrialRestarts,
			shellquote.Command("kubectl describe mq -n %s %s", o.Want.Namespace, o.Want.Name)),
	}
}

func taintedNode(o Observation) Finding {
	for _, m := range members(o) {
		if !m.stranded() || !m.pod.existsNotTerminating() || !o.outdated(m.pod) {
			continue
		}

		node := m.claim.PinnedTo
		return Finding{
			Reason: v1alpha1.ReasonNodeCordoned,
			Message: fmt.Sprintf("Pod %s is outdated but cannot be restarted: %s. To see what to repair, run: %s",
				m.pod.Name, node.recoveryText(), shellquote.Command("kubectl describe node %s", node.Name)),
		}
	}
	return Finding{}
}

// heldClaim finds a deleted PVC that stays, although its member's Pod does not use it.
func heldClaim(o Observation) Finding {
	for _, c := range o.Claims {
		usedByMember := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.Claim == c.Name && p.Node != "" })
		if !c.Deleting || c.Parked || usedByMember {
			continue
		}

		return Finding{
			Reason: v1alpha1.ReasonClaimDeleting,
			Message: fmt.Sprintf("the deletion of PVC %s does not finish, so member %s gets no new one. Any Pod that names a PVC holds it, "+
				`even a completed one. Remove the Pod under "Used By", or else check the finalizers, in the output of: %s`,
				c.Name, o.podName(c.NodeID), shellquote.Command("kubectl describe pvc -n %s %s", o.Want.Namespace, c.Name)),
		}
	}
	return Finding{}
}

// failedVoter finds a member of the voter pool that has exceeded one of its own timeouts.
func failedVoter(o Observation) Finding {
	for _, m := range wanted(o) {
		var f Finding
		switch {
		case m.pod == nil, m.pod.Ready && !m.pod.Terminating && !LeaderConfirmed(o):
		case o.onLostNode(m.pod):
			f = m.pod.stuckTerminating()
		case !m.pod.Terminating:
			f = settled(o, m)
		}
		if f.Stalled {
			return f
		}
	}
	return Finding{}
}

// mayDeletePod reports whether a message may advise deleting a voter's Pod, which no PDB prevents.
func (o Observation) mayDeletePod(m member) bool {
	if !m.pod.existsNotTerminating() || m.stranded() || !LeaderConfirmed(o) {
		return false
	}
	closed, _ := unsafe(o, m)
	return cmp.Or(closed, revisionSuspect(o, m)).Cause() == Absent
}

func (o Observation) deletePodCommand(m member) string {
	return shellquote.Command("kubectl delete pod -n %s %s", o.Want.Namespace, m.pod.Name)
}

func (o Observation) describeMembersCommand() string {
	return shellquote.Command("kubectl describe pods,pvc -n %s -l %s=%s", o.Want.Namespace, v1alpha1.LabelQuorum, o.Want.Name)
}

func (o Observation) logsCommand(nodeID int32) string {
	return shellquote.Command("kubectl logs -n %s %s", o.Want.Namespace, o.podName(nodeID))
}
