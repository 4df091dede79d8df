package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// A quorum with spec.restore starts with one initial voter. The identity record and every PVC note
// that this voter is restored. Its format Pod therefore runs `quorum restore`, and its PVC is never
// formatted empty, even if the spec changes. The usual rules then add the other voters.

// Restore is spec.restore.
type Restore struct {
	Hash       string // hash of everything that affects the restore's Pod
	Request    string // the requested time or offset, in the format of Restored.Request
	History    string
	Specific   bool // spec.restore names a history, a time or an offset
	ValidUntil time.Time
	// MayStartEmpty is true for ifEmpty: StartEmpty.
	MayStartEmpty bool
	// SkipsOwnLocation is true if the restore cannot list the location of spec.backup, because that needs
	// another cloud identity than spec.restore.from.
	SkipsOwnLocation bool
}

// Restored is what members report about the origin of their data. It is zero if they were not restored.
type Restored struct {
	Request, History string
}

// restoreRetry is the delay between attempts. Each one may download the whole backup.
const restoreRetry = 30 * time.Second

// setLatest is the advice that makes a manifest restore the latest point of its own backup.
const setLatest = "set spec.restore to {}"

// HowToRestore returns the steps that replace a quorum with the latest point of its own backup.
func HowToRestore(o Observation) string {
	return fmt.Sprintf("run %s, %s in the manifest, and apply it again. %s", o.deleteCommands(), setLatest, retainFirst)
}

// HowToRestoreHistory is HowToRestore for a history that a restore would not choose by itself.
func HowToRestoreHistory(o Observation, history string) string {
	return fmt.Sprintf("run %s, set spec.restore.history to %s and spec.restore.validUntil to a time soon in the manifest, and apply it again. %s",
		o.deleteCommands(), shellquote.Word(history), retainFirst)
}

func (r *Restore) expired(now time.Time) bool {
	return !r.ValidUntil.IsZero() && now.After(r.ValidUntil)
}

// Restores reports whether the initial voters get their data from a backup.
func Restores(initial []InitialVoter) bool { return len(initial) == 1 && initial[0].Restore }

// RanRestore reports whether the data comes from this resource's own restore, and not from adopted
// PVCs.
func RanRestore(o Observation) bool {
	return o.Identity != nil && Restores(o.Identity.Voters) && o.planned(o.Identity.ClusterID)
}

// RestorePending reports whether the first voter's PVC is waiting for its data. The restore's
// ServiceAccount is listed in Observation.Shared only during that time, so that a problem with the
// account cannot affect a running quorum.
func RestorePending(o Observation) bool {
	if o.Want.Restore == nil || o.Identity == nil || !Restores(o.Identity.Voters) {
		return false
	}
	c := o.claim(o.Identity.Voters[0].Claim)
	return c != nil && c.FormattedFor == ""
}

// accountsCurrent reports whether the ServiceAccounts belong to the quorum and have their annotations.
// The restore's Pod must wait for that, because it gets its cloud credentials (workload identity) from
// those annotations only when it is created.
func accountsCurrent(o Observation) bool {
	return !slices.ContainsFunc(o.Shared, func(s Shared) bool { return s.Kind == KindServiceAccount && s.State != SharedCurrent }) &&
		!slices.ContainsFunc(o.Conflicts, func(c Conflict) bool { return c.Kind == KindServiceAccount })
}

// planRestore turns a new identity record into that of a restore.
func planRestore(o Observation, id Identity) (Step, bool) {
	if s, ok := restoreExpired(o); ok {
		return s, true
	}
	id.Voters = id.Voters[:1]
	id.Voters[0].Restore = true
	return do(v1alpha1.ReasonBootstrapping, "creating the identity record", CreateIdentity{id})
}

// restoreExpired refuses to start a restore after spec.restore.validUntil.
func restoreExpired(o Observation) (Step, bool) {
	switch r := o.Want.Restore; {
	case r.expired(o.Now) && o.Backup.Wanted:
		return stall(v1alpha1.ReasonRestoreExpired, "spec.restore.validUntil (%s) has passed, and the location of spec.backup "+
			"may hold newer data. To restore its latest point, %s. Set a later time only if you want the older data",
			clock(r.ValidUntil), setLatest)
	case r.expired(o.Now):
		return stall(v1alpha1.ReasonRestoreExpired, "spec.restore.validUntil (%s) has passed, so the point that it names may be outdated; "+
			"choose the point again and set a later time, or remove spec.restore to start empty", clock(r.ValidUntil))
	}
	return Step{}, false
}

// restoring handles the states in which restoring the first voter's PVC differs from formatting it. In
// all other states it returns false, and the function format takes over.
func restoring(o Observation) (Step, bool) {
	if !Restores(o.Identity.Voters) {
		return Step{}, false
	}
	m := membersOf(&o, initialIDs(o))[0]
	pod := o.formatPod(m.id)
	claim := m.claim
	want := o.Want.Restore
	switch {
	case claim == nil || claim.Deleting || m.mayRun(o), o.unwanted(claim):
		return Step{}, false
	case pod != nil && pod.finishedWith(claim):
		return Step{}, false
	case want == nil:
		return stall(v1alpha1.ReasonRestoreFailed, "spec.restore was removed before PVC %s was restored; "+
			"add it again or, to start empty, delete this MetadataQuorum and that PVC. %s", claim.Name, retainFirst)
	case pod == nil && !accountsCurrent(o):
		return wait(v1alpha1.ReasonRestoring, "waiting for the ServiceAccount of the restore")
	case pod == nil && NeverStarted(o): // ifEmpty may have changed since the identity record was created
		return unadoptedVolumes(o)
	case pod == nil:
		return Step{}, false
	case pod.Hash != want.Hash || pod.Revision != o.Revision.Name && revisionStored(o):
		return do(v1alpha1.ReasonRestoring, "restarting the restore, because the spec has changed", DeleteFormatPod{pod.Name, pod.UID})
	case pod.Phase == corev1.PodFailed:
		why := cmp.Or(pod.Message, o.describeProblem(pod.Problem, pod.Detail, pod.Claim))
		s, ok := stallFor(checkMember.about(m.id), v1alpha1.ReasonRestoreFailed, "Pod %s failed, and will be retried every %s: %s; "+
			"you can still correct spec.restore, spec.backup and spec.storage%s", pod.Name, restoreRetry, why, o.foreignDataAdvice(pod))
		if o.Now.Sub(pod.Finished) >= restoreRetry {
			s.Actions = []Action{DeleteFormatPod{pod.Name, pod.UID}}
		}
		return s, ok
	case pod.Phase == corev1.PodRunning:
		return waitUntil(EndsWithPod, v1alpha1.ReasonRestoring, "restoring PVC %s; to see the progress, or what it waits for: %s",
			claim.Name, shellquote.Command("kubectl logs -n %s %s", o.Want.Namespace, pod.Name))
	}
	return Step{}, false
}

// finishedWith reports whether the Pod has no more work to do on the PVC.
func (p *FormatPod) finishedWith(c *Claim) bool {
	return p.Terminating || p.ClaimUID != c.UID || p.Phase == corev1.PodSucceeded
}

// notRestored reports that spec.restore asks for a specific point of a backup, but the quorum runs on
// other data. The operator never replaces existing data.
func notRestored(o Observation) (Step, bool) {
	want, got := o.Want.Restore, o.Restored
	if want == nil || !want.Specific || want.expired(o.Now) || got == nil ||
		got.Request == want.Request && cmp.Or(want.History, got.History) == got.History {
		return Step{}, false
	}
	keep := "remove spec.restore"
	if o.Backup.Wanted { // without spec.restore, the manifest would stall after a disaster
		keep = setLatest
	}
	return stall(v1alpha1.ReasonNotRestored, "the quorum runs on existing PVCs, which are not from the point in spec.restore; "+
		"%s to keep this data, or restore into a new MetadataQuorum", keep)
}
