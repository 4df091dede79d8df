package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// The voter set names each voter's disk by its directory id. So a disk that was voted out by mistake has no vote when it
// returns: the mistake costs one copy of the log, and never a record. Still the operator is slow to begin, and never deletes
// a disk that it replaces.

// loss is what is known of a voter's disk.
type loss int

const (
	diskKept     loss = iota // it's there, or nobody knows
	diskReplaced             // the member runs already, on a disk without a vote
	diskGone                 // the claim is, and nothing runs on it
	diskUnusable             // the claim is there, and its volume is not; or only a machine that is gone could mount it
	diskGivenUp              // a person deletes the claim of a voter that doesn't work
)

// unplacedGrace is how long a Pod has no node before its volume's node, which is gone, is taken for gone for good.
const unplacedGrace = 5 * time.Minute

func (o Observation) loss(m member) loss {
	if _, voter, ok := o.progress(m.id); ok && !voter {
		return diskReplaced
	}
	if e := o.entry(m.id); e == nil || (e.CaughtUpAge != nil && *e.CaughtUpAge <= silentAfter) {
		return diskKept // its leader hears of it: evidence of life beats that of loss
	}
	c := m.claim
	switch {
	case c == nil && m.pod.idle():
		return diskGone
	case c != nil && o.unmountable(c, m.pod):
		return diskUnusable
	}
	if c != nil && c.Deleting && o.broken(m) {
		return diskGivenUp
	}
	return diskKept
}

// idle: no process of the Pod has anything open, nor will it soon.
func (p *Pod) idle() bool { return p == nil || (!p.Running && !p.Terminating && p.stuck()) }

// unmountable: no Pod can use the claim any more.
func (o Observation) unmountable(c *Claim, p *Pod) bool {
	return p.idle() && (c.VolumeLost || c.PinnedTo.Gone && p != nil && p.Node == "" && o.Now.Sub(p.Created) >= unplacedGrace)
}

// The latch keeps replacements apart in time: if one disk after the other is lost, something else is wrong.
const (
	cooldownAny    = 10 * time.Minute // after any replacement
	cooldownSameID = time.Hour        // after one of the same node id
)

// latched: the operator has written down that this entry of the voter set is replaced.
func (o Observation) replacementRecorded(m member) bool {
	e := o.entry(m.id)
	return e != nil && slices.ContainsFunc(o.Identity.Replacements, func(r Replacement) bool { return r.DirectoryID == e.DirectoryID })
}

// cooldown says until when no further replacement may begin; the zero value: one may.
func (o Observation) cooldown(m member) Refusal {
	reason, cause := v1alpha1.ReasonVoterLost, fmt.Sprintf("voter %d lost its disk", m.id)
	if o.loss(m) == diskKept {
		reason, cause = v1alpha1.ReasonReplacingVoter, fmt.Sprintf("the claim of voter %d is being deleted", m.id)
	}
	for _, r := range slices.Backward(o.Identity.Replacements) {
		if until := r.At.Add(cooldownSameID); r.NodeID == m.id && o.Now.Before(until) {
			return Refusal{Reason: v1alpha1.ReasonReplacedTwice, Stalled: true, Message: fmt.Sprintf("%s, and its last disk was replaced at %s: look at its storage. It is replaced from %s on", cause, clock(r.At), clock(until))}
		}
	}
	if n := len(o.Identity.Replacements); n > 0 {
		last := o.Identity.Replacements[n-1]
		if until := last.At.Add(cooldownAny); o.Now.Before(until) {
			return Refusal{Reason: reason, Message: fmt.Sprintf("%s; voter %d was replaced at %s, and the next one is from %s on", cause, last.NodeID, clock(last.At), clock(until))}
		}
	}
	return Refusal{}
}

func clock(t time.Time) string { return t.UTC().Format("15:04 UTC") }

// gateReplace is open when the vote of a voter's disk may be given up.
func gateReplace(o Observation, m member) Refusal {
	if r := gateRemoveVoter(o, m); r.Reason != "" {
		return r
	}
	if o.replacementRecorded(m) {
		return Refusal{}
	}
	return o.cooldown(m)
}

// maxReplacements is how many replacements are remembered.
const maxReplacements = 8

func recordReplacement(o Observation, m member) Action {
	lines := append(slices.Clone(o.Identity.Replacements), Replacement{NodeID: m.id, DirectoryID: o.entry(m.id).DirectoryID, At: o.Now})
	return RecordReplacement{o.Identity.UID, o.Identity.ResourceVersion, lines[max(len(lines)-maxReplacements, 0):]}
}

// repair replaces the disk of a voter that lost it. Each step leaves a fact, from which the next pass goes on: a claim, a
// member that follows on it, a line in the latch, and a voter set without the old disk. Then the member is a joiner. The old
// disk's entry goes first, since a node id can have only one.
func repair(o Observation) (Step, bool) {
	if w := o.wantedVoters(); w > 0 && len(o.View.Voters) > w {
		return Step{}, false // it goes as one that is too many
	}
	for _, m := range voterSet(o) {
		what := o.loss(m)
		if what == diskKept || m.id >= v1alpha1.FirstObserverID || what == diskGone && m.pod != nil && voterTerminating(o) {
			continue
		}
		if what == diskGone { // a new claim takes nothing away
			if m.pod != nil {
				return do(v1alpha1.ReasonReplacingVoter, fmt.Sprintf("voter %d has lost its claim; its Pod waits for it in vain", m.id), DeletePod{m.pod.Name, m.pod.UID, m.id})
			}
			return do(v1alpha1.ReasonReplacingVoter, fmt.Sprintf("voter %d has lost its claim; it gets a new one, and copies the log", m.id), newClaim(o, m.id))
		}
		if gateReplace(o, m).Reason != "" || (what == diskReplaced && settled(o, m).Reason != "") {
			continue // voterLost says what it waits for
		}
		switch {
		case !o.replacementRecorded(m):
			return do(v1alpha1.ReasonReplacingVoter, fmt.Sprintf("voter %d lost its disk: writing down that it is replaced", m.id), recordReplacement(o, m))
		case what == diskReplaced:
			return removeVoter(o, m)
		case what == diskUnusable:
			return do(v1alpha1.ReasonReplacingVoter, fmt.Sprintf("voter %d cannot use claim %s any more: setting it aside", m.id, m.claim.Name), ParkClaim{m.claim.Name, m.claim.UID, m.id, ParkedReplaced})
		case m.pod != nil && !m.pod.Terminating && !voterTerminating(o):
			return do(v1alpha1.ReasonReplacingVoter, fmt.Sprintf("voter %d does not work, and claim %s is being deleted: its Pod goes, and the disk with it", m.id, m.claim.Name), DeletePod{m.pod.Name, m.pod.UID, m.id})
		}
	}
	return Step{}, false
}

// voterLost says what the replacement of a lost disk waits for.
func voterLost(o Observation) (Step, bool) {
	if r := lostDisk(o); r.Reason != "" {
		return refused(r)
	}
	return Step{}, false
}

// lostDisk names a voter that lost its disk, and what its replacement waits for.
func lostDisk(o Observation) Refusal {
	if o.View == nil || o.View.Leader < 0 {
		return Refusal{}
	}
	for _, m := range voterSet(o) {
		what := o.loss(m)
		if what == diskKept || m.id >= v1alpha1.FirstObserverID {
			continue
		}
		if !o.View.ChangesVoters {
			return o.manualReplacement(m)
		}
		if r := gateReplace(o, m); r.Reason != "" {
			if r.Reason == v1alpha1.ReasonQuorumAtStake {
				r.Reason = v1alpha1.ReasonVoterLost
			}
			return r
		}
		return Refusal{Reason: v1alpha1.ReasonReplacingVoter, Message: fmt.Sprintf("voter %d lost its disk; it copies the log to a new one, and then votes again", m.id)}
	}
	return Refusal{}
}

// manualReplacement is for members whose release doesn't change voters for an operator: what a person types. A newer image is no way
// out: a roll waits for the vote that is missing.
func (o Observation) manualReplacement(m member) Refusal {
	now, voter, ok := o.progress(m.id)
	message := fmt.Sprintf("voter %d lost its disk, and the members run a release that does not let the operator exchange it", m.id)
	switch {
	case ok && !voter:
		run := func(command string, dir string) string {
			return fmt.Sprintf("kubectl exec -n %s %s -c quorum -- /quorum voter %s --node-id %d --directory-id %s --bootstrap-controller localhost:9093",
				o.Want.Namespace, PodName(o.Want.Name, o.View.Leader), command, m.id, dir)
		}
		message += ". It follows on a new one; to give that one the vote, run: " + run("remove", o.entry(m.id).DirectoryID) + " && " + run("add", now.DirectoryID)
	case m.claim != nil:
		message += fmt.Sprintf(". To have it start on a new one, run: kubectl delete -n %s pvc/%s pod/%s", o.Want.Namespace, m.claim.Name, PodName(o.Want.Name, m.id))
	}
	return Refusal{Reason: v1alpha1.ReasonVoterReplaced, Stalled: true, Message: message}
}

// Exchange of a voter that works: a person has deleted its claim, which stays as long as its Pod does. The new one joins
// first.

// leaving are the voters that work and are exchanged.
func leaving(o Observation) []member {
	return slices.DeleteFunc(voterSet(o), func(m member) bool {
		return m.claim == nil || !m.claim.Deleting || m.pod == nil || m.pod.Terminating || o.broken(m) || !o.replacementRecorded(m)
	})
}

// exchange begins with the next voter whose claim is being deleted, while all voters contribute.
func exchange(o Observation) (Step, bool) {
	if len(leaving(o)) > 0 {
		return Step{}, false
	}
	for _, m := range voterSet(o) {
		if m.claim == nil || !m.claim.Deleting || !o.contributes(m) {
			continue
		}
		r := gateVoterChange(o)
		if good, size := len(Contributing(o)), len(o.View.Voters); r.Reason == "" && good < size {
			r = Refusal{Reason: v1alpha1.ReasonReplacingVoter, Message: fmt.Sprintf("claim %s of voter %d is being deleted; it is exchanged once all %d voters have everything, %d do", m.claim.Name, m.id, size, good)}
		}
		if r.Reason == "" {
			r = o.cooldown(m)
		}
		if r.Reason != "" {
			return refused(r)
		}
		return do(v1alpha1.ReasonReplacingVoter, fmt.Sprintf("claim %s of voter %d is being deleted: a new voter joins first, then this one leaves", m.claim.Name, m.id), recordReplacement(o, m))
	}
	return Step{}, false
}
