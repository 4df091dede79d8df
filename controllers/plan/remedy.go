package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file tells the user what the rule in leaderless.go does about an outage, or why it does nothing.

const restartingVoters = "The operator is restarting the voters one at a time, until they elect a leader"

// withoutLeader is the finding of a quorum whose voters run without a leader. symptom is what gateLeader reports. It
// adds the remedy after leaderlessAfter, and stalls after rollout.memberTimeout.
func withoutLeader(o Observation, symptom Finding) Finding {
	lasted := leaderlessFor(o, func(member) bool { return true })
	if lasted > o.Want.MemberTimeout {
		return longWithoutLeader(o, symptom)
	}
	if lasted > 0 {
		symptom.Ends = EndsByOwnTimeout
	}
	if lasted < leaderlessAfter {
		return withRestarts(o, symptom)
	}
	f := symptom
	f.Remedy = remedy(o)
	f.Message += ". " + f.Remedy
	return f
}

// withRestarts adds the remedy for the time in which the operator's own restarts leave too few voters that have run for long.
func withRestarts(o Observation, f Finding) Finding {
	outage := o.Memory.Leaderless.advance(o)
	if outage.lasts(o) && len(outage.Restarted) > 0 {
		var names []string
		for _, id := range outage.Restarted {
			names = append(names, o.podName(id))
		}
		f.Remedy = fmt.Sprintf("The operator has restarted %s with revision %s", list(names), o.Revision.Name)
		f.Message += ". " + f.Remedy
	}
	return f
}

func longWithoutLeader(o Observation, symptom Finding) Finding {
	voters := voterSet(o)
	running := voters[slices.IndexFunc(voters, func(m member) bool { return m.pod.mayServe() })]
	return Finding{
		Reason: v1alpha1.ReasonNoLeader, Stalled: true, Again: pollQuiet,
		Message: fmt.Sprintf("%s. The voters have been unready for more than %s (rollout.memberTimeout). A NetworkPolicy, a service mesh or DNS "+
			"may keep them from reaching each other on port 9093, or the timeouts in spec.raft may be too short. To find out, run %s. %s",
			symptom.Message, o.Want.MemberTimeout, o.logsCommand(running.id), remedy(o)),
	}
}

// remedy says why the operator restarts no voter, and what the user can do.
func remedy(o Observation) string {
	const correct = "If the cause is in the spec, correct it: the operator then restarts the voters without a leader"
	switch responding := leaderlessFor(o, o.responds) > 0; {
	case o.recovering() != nil || RestorePending(o):
		return "The operator restarts no voter during a recovery or a restore"
	case responding && o.View == nil:
		return "The operator restarts none of them, because none says that it is a voter. Their disks may have been emptied"
	case !responding || unreachableLeader(o).Cause() != Absent:
		return "The operator restarts no voter while it cannot reach enough of them on port 8080, although none is ready. " + howToRestartByHand(o)
	case len(outdatedVoters(o)) == 0:
		return correct
	}
	_, obstacle := nextWithoutLeader(o)
	return cmp.Or(obstacle, "The operator restarts the outdated voters once a majority has responded without a leader for a minute")
}

// howToRestartByHand has the manual's steps. Its command names only a Pod that the operator would restart if it responded.
func howToRestartByHand(o Observation) string {
	const steps = `Correct any NetworkPolicy that blocks them. If the fix is in the spec, apply it, and delete one voter's Pod after another, ` +
		`each when the last one runs again ("The voters elect no leader" in docs/troubleshooting.md)`
	if !revisionStored(o) || slices.ContainsFunc(voterSet(o), func(m member) bool { return !m.pod.mayServe() }) {
		return steps
	}
	for _, m := range slices.Backward(outdatedVoters(o)) {
		if cmp.Or(unfitToRecreate(o, m), unfitToSpread(o, m)) == "" {
			return steps + ". Next, run: " + o.deletePodCommand(m)
		}
	}
	return steps
}
