package plan

import (
	"slices"
	"strings"
)

// This file tells the user when the operator recreates no lost Pod. docs/troubleshooting.md lists the causes.

// PodsNotRecreated is in the message of each such cause that the user has not asked for.
const PodsNotRecreated = "lost Pods are not recreated"

// warnOfLostPods puts the warning first, because many messages end with a command. Without names, it
// concerns all members.
func warnOfLostPods(message string, names ...string) string {
	switch {
	case strings.Contains(message, PodsNotRecreated):
		return message
	case len(names) > 0:
		return PodsNotRecreated + " for " + list(names) + ": " + message
	}
	return PodsNotRecreated + ": " + message
}

// withLostPods adds the warning to the finding of an executed step, if it applies.
func withLostPods(o Observation, results Results, f Finding) Finding {
	intended := o.Want.Paused || o.Want.Deleting || o.NamespaceDeleting || o.Want.Hibernated
	switch {
	case intended, !o.Memory.Bootstrapped:
	case lacksPrerequisite(o, results):
		f.Message = warnOfLostPods(f.Message)
	case f.Stalled:
		if names := refusedMembers(o, results); len(names) > 0 {
			f.Message = warnOfLostPods(f.Message, names...)
		}
	}
	return f
}

// refusedMembers names the members that have lost their Pod, and have not got a new one in this step,
// for example because the cluster rejects their Pod, Secret or Service.
func refusedMembers(o Observation, results Results) []string {
	var names []string
	for _, m := range members(o) {
		createsPod := func(a Action) bool {
			pod, ok := a.(CreateMemberPod)
			return ok && pod.NodeID == m.id
		}
		if m.missing(o) && o.hadPod(m) && !results.anySucceeded(createsPod) {
			names = append(names, o.podName(m.id))
		}
	}
	return names
}

// lacksPrerequisite reports whether an object that all Pods need is missing, and this step has
// not created it.
func lacksPrerequisite(o Observation, results Results) bool {
	if o.Identity == nil || !o.Identity.Sealed {
		return !results.anySucceeded(func(a Action) bool {
			_, creates := a.(CreateIdentity)
			_, seals := a.(SealIdentity)
			return creates || seals
		})
	}

	blocksPods := func(e attempt) bool {
		create, _ := e.action.(CreateShared)
		return e.result != Succeeded && (create.Kind == KindServiceAccount || restoresBudget(o, e.action))
	}
	lacksRevision := func(m member) bool { return m.missing(o) && revisionForNewPod(o, m, false) == "" }
	return slices.ContainsFunc(results.earlier, blocksPods) ||
		(revisionUnavailable(o) && slices.ContainsFunc(members(o), lacksRevision))
}
