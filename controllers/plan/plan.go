package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Step is what one reconcile does, and why. At most one of its actions is disruptive, and that one is
// the last. After an action has failed, Results.Admit decides which of the others are skipped.
type Step struct {
	// Reason is a condition reason from package v1alpha1, and Message is its text. They contain no current
	// time or offset, so they change only when the situation does.
	Reason, Message string
	Stalled         bool // progress needs a user's action, not just time
	Failed          bool // a failed read holds up the step, which stalls the quorum if it lasts as long as a failed action would
	Actions         []Action
	RequeueAfter    time.Duration // delay until the next reconcile; always set, because members send no watch events
}

// Delays until the next reconcile.
const (
	pollQuiet  = 10 * time.Second // nothing to do
	pollBusy   = time.Second      // something is under way
	pollPaused = 30 * time.Second // only the status is updated
)

// rules are tried in order, and the first that applies decides. doc.go explains the order.
var rules = []func(Observation) (Step, bool){
	identityConflict,
	acceptRestored,
	handBack,
	replaceNonContributing,
	bootstrap,
	recoverQuorum,
	replaceDiskFullVoter,
	noQuorum,
	finishChange,
	repair,
	shrink,
	invalidTemplate,
	rolloutOrVoterChange,
	changeVoters,
	voterLost,
	strandedMember,
	growing,
	settle,
	dataLimit,
	migrating,
	notModified,
	externalPending,
	notRestored,
	securityPending,
}

// Next decides what to do for an observed quorum.
func Next(o Observation) Step {
	switch {
	case o.Want.Deleting:
		return Step{Reason: v1alpha1.ReasonDeleting, Message: "the garbage collector removes Pods and shared objects; " +
			"storage.whenDeleted decides whether the PVCs are kept", RequeueAfter: pollPaused}
	case o.Want.Paused:
		return Step{Reason: v1alpha1.ReasonPaused, Message: "spec.paused is set: the operator only updates the status", RequeueAfter: pollPaused}
	}
	standing := standing(o)
	rules, step := rules, upToDate(o)
	if o.hibernates() {
		rules = hibernationRules
		step = Step{Reason: v1alpha1.ReasonHibernated, Message: "spec.hibernated is set, and all members have stopped", RequeueAfter: pollPaused}
	}
	decided := false
	for _, rule := range rules {
		if s, ok := rule(o); ok {
			step, decided = s, true
			break
		}
	}
	if !decided && len(standing) > 0 {
		step = standingStep(standing)
	}
	step = reportKeptClaim(o, step)
	step = reportUnplaced(o, step)
	step.Actions = slices.Concat(writeSecrets(o, step), standing, keepParkedPods(standing, step.Actions), backupActions(o))
	return oneDisruption(withoutConflicts(o, step))
}

// upToDate is the step when no rule applies.
func upToDate(o Observation) Step {
	message := "all members match the spec"
	if hint := MigrationHint(o); hint != "" {
		message += ", but " + hint
	}
	return Step{Reason: v1alpha1.ReasonUpToDate, Message: message, RequeueAfter: pollQuiet}
}

// Done reports whether a reason means that the whole spec is in effect.
func Done(reason string) bool {
	return reason == v1alpha1.ReasonUpToDate || reason == v1alpha1.ReasonHibernated
}

// standing returns the routine actions. They run in every reconcile once the identity record exists,
// whatever the rules wait for.
func standing(o Observation) []Action {
	if o.Identity == nil || conflictOfIdentity(o) != "" {
		return nil
	}
	var acts []Action
	acts = append(acts, shared(o)...)
	acts = append(acts, external(o)...)
	acts = append(acts, revisions(o)...)
	acts = append(acts, orphans(o)...)
	acts = append(acts, claimMarks(o)...)
	acts = append(acts, recordBaseline(o)...)
	acts = append(acts, recordDisks(o)...)
	acts = append(acts, unparkVoters(o)...)
	acts = append(acts, growVolumes(o)...)
	acts = append(acts, modifyVolumes(o)...)
	acts = append(acts, discardClaims(o)...)
	if o.hibernates() {
		return acts
	}
	acts = append(acts, markLeaving(o)...)
	acts = append(acts, scaleObservers(o)...)
	acts = append(acts, scaleVoters(o)...)
	acts = append(acts, missingPods(o)...)
	return acts
}

// standingStep gives a reason to a step that has only routine actions.
func standingStep(acts []Action) Step {
	s := Step{Reason: v1alpha1.ReasonApplying, Message: "updating shared objects to match the spec", RequeueAfter: pollBusy}
	for _, a := range acts {
		switch a.(type) {
		case CreateMemberPod:
			s.Reason, s.Message = v1alpha1.ReasonCreatingMembers, "creating missing Pods"
		case ResizeClaim:
			s.Reason, s.Message = v1alpha1.ReasonResizingStorage, "expanding volumes"
		case CreateClaim, ParkClaim, UnparkClaim, DeleteClaim, DeletePod:
			s.Reason, s.Message = v1alpha1.ReasonScalingObservers, "scaling the observers"
			if scaled(a) < v1alpha1.FirstObserverID {
				s.Reason, s.Message = v1alpha1.ReasonScalingVoters, "scaling the voters"
			}
			return s
		default:
		}
	}
	return s
}

// scaled returns the node ID of the member that an action adds or removes.
func scaled(a Action) int32 {
	switch a := a.(type) {
	case CreateClaim:
		return a.NodeID
	case ParkClaim:
		return a.NodeID
	case UnparkClaim:
		return a.NodeID
	case DeleteClaim:
		return a.NodeID
	case DeletePod:
		return a.NodeID
	default:
		return noNodeID
	}
}

// shared creates missing shared objects and updates outdated ones. It waits for objects that are being
// deleted.
func shared(o Observation) []Action {
	var acts []Action
	for _, s := range o.Shared {
		switch s.State {
		case SharedAbsent:
			acts = append(acts, CreateShared{s.Kind, s.Name})
		case SharedOutdated:
			acts = append(acts, ApplyShared{s.Kind, s.Name, s.UID})
		case SharedCurrent, SharedDeleting:
		}
	}
	return acts
}

// keepRevisions is how many old revisions are kept for rollbacks.
const keepRevisions = 10

func revisions(o Observation) []Action {
	var acts []Action
	switch r := o.Revision; {
	case r.Invalid != "":
		return nil
	case !r.Stored || !r.Config:
		acts = append(acts, CreateRevision{r.Name})
	case !r.Newest:
		acts = append(acts, RaiseRevision{r.Name})
	}
	inUse := map[string]bool{o.Memory.HibernatedRevision: true, o.Memory.StableRevision: true}
	for _, p := range o.Pods {
		inUse[p.Revision] = true
	}
	for _, p := range o.FormatPods {
		inUse[p.Revision] = true
	}
	for i, r := range o.Revisions { // oldest first
		if i < len(o.Revisions)-keepRevisions && !inUse[r.Name] {
			acts = append(acts, DeleteRevision(r))
		}
	}
	return acts
}

// orphans restores missing owner references. Without them the objects would outlive the quorum.
func orphans(o Observation) []Action {
	var acts []Action
	for _, orphan := range o.Orphans {
		acts = append(acts, Adopt(orphan))
	}
	return acts
}

// claimMarks updates the PVCs' owner references according to storage.whenDeleted, and protects them
// from pruning.
func claimMarks(o Observation) []Action {
	var acts []Action
	for _, c := range o.Claims {
		if c.Deleting {
			continue
		}
		if c.Owned != o.Want.DeleteWithQuorum {
			acts = append(acts, OwnClaim{c.Name, c.UID, o.Want.DeleteWithQuorum})
		}
		if c.Exposed {
			acts = append(acts, ProtectClaim{c.Name, c.UID})
		}
	}
	return acts
}

// missingPods creates a Pod for every member that has a usable PVC and no Pod. It creates all at once,
// so that a quorum that was down comes back together. Members that have yet to join the voter set, and
// observers whose Pods could not be created before, come last: under a ResourceQuota they must not
// displace a member that is restarting.
func missingPods(o Observation) []Action {
	if !accountExists(o) {
		return nil
	}
	var acts []Action
	var first, last []member
	for _, m := range members(o) {
		switch {
		case !m.missing(o), o.overQuota(m) && (voterFreesQuota(o) || observerFreesQuota(o, m.id)):
		case o.joins(m), m.observer && slices.Contains(o.Memory.WithoutPod, m.id):
			last = append(last, m)
		default:
			first = append(first, m)
		}
	}
	for _, m := range append(first, last...) {
		if revision := revisionForNewPod(o, m, len(acts) > 0); revision != "" {
			acts = append(acts, CreateMemberPod{NodeID: m.id, Claim: m.claim.Name, Revision: revision, RestartedAt: o.restartDue()})
		}
	}
	return acts
}

// withoutConflicts drops the actions on objects that have another owner, and all disruptive actions
// while there is a conflict. Objects of a deleted quorum are left to the garbage collector; other
// conflicts need a user.
func withoutConflicts(o Observation, s Step) Step {
	if len(o.Conflicts) == 0 {
		return s
	}
	taken := map[Kind]map[string]bool{}
	var foreign, old []string
	for _, c := range o.Conflicts {
		if taken[c.Kind] == nil {
			taken[c.Kind] = map[string]bool{}
		}
		taken[c.Kind][c.Name] = true
		if c.OldOwner {
			old = append(old, fmt.Sprintf("%s %s", c.Kind, c.Name))
		} else {
			foreign = append(foreign, fmt.Sprintf("%s %s", c.Kind, c.Name))
		}
	}
	var kept []Action
	for _, a := range s.Actions {
		kind, name := target(o, a)
		_, fresh := a.(CreateIdentity)
		precedesCleanUp := fresh && len(old) > 0
		if Disruptive(a) || taken[kind][name] || precedesCleanUp {
			continue
		}
		kept = append(kept, a)
	}
	s.Actions = kept
	if len(foreign) > 0 {
		return Step{
			Reason: v1alpha1.ReasonNameConflict, Stalled: true, Actions: kept, RequeueAfter: pollPaused,
			Message: fmt.Sprintf("%s: already exists and does not belong to this quorum; delete or rename it, or give the quorum another name", list(foreign)),
		}
	}
	if !s.Stalled {
		s.Reason, s.RequeueAfter = v1alpha1.ReasonOldOwner, pollBusy
		s.Message = fmt.Sprintf("%s: belongs to a deleted MetadataQuorum of the same name; waiting for the garbage collector", list(old))
	}
	return s
}

// target returns the object that an action writes, if another owner could have taken its name.
func target(o Observation, a Action) (Kind, string) {
	switch a := a.(type) {
	case CreateIdentity:
		return KindConfigMap, IdentityName(o.Want.Name)
	case CreateShared:
		return a.Kind, a.Name
	case ApplyShared:
		return a.Kind, a.Name
	case CreateRevision:
		return KindControllerRevision, a.Name
	case CreateClaim:
		return KindClaim, a.Name
	case CreateFormatPod:
		return KindPod, FormatPodName(o.Want.Name, a.NodeID)
	case CreateMemberPod:
		return KindPod, PodName(o.Want.Name, a.NodeID)
	default:
		return "", ""
	}
}

// oneDisruption keeps only the first disruptive action, and moves it to the end. Routine actions come
// first in the list, so deleting a scaled-down Pod takes precedence over a restart. If an action is
// dropped, the step's reason is changed to describe the one that is kept.
func oneDisruption(s Step) Step {
	var calm []Action
	var disruptive Action
	for _, a := range s.Actions {
		switch {
		case !Disruptive(a):
			calm = append(calm, a)
		case disruptive == nil:
			disruptive = a
		default:
			name := standingStep([]Action{disruptive})
			s.Reason = name.Reason
			s.Message = name.Message
			s.RequeueAfter = name.RequeueAfter
		}
	}
	if disruptive != nil {
		calm = append(calm, disruptive)
	}
	s.Actions = calm
	return s
}

func do(reason, message string, actions ...Action) (Step, bool) {
	return Step{Reason: reason, Message: message, Actions: actions, RequeueAfter: pollBusy}, true
}

func wait(reason, format string, args ...any) (Step, bool) {
	return Step{Reason: reason, Message: fmt.Sprintf(format, args...), RequeueAfter: pollBusy}, true
}

func stall(reason, format string, args ...any) (Step, bool) {
	return Step{Reason: reason, Message: fmt.Sprintf(format, args...), Stalled: true, RequeueAfter: pollQuiet}, true
}
