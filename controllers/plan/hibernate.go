package plan

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// StopMembers deletes all members' Pods, for spec.hibernated or in a copy. Their PVCs stay.
type StopMembers struct{ Pods []PodRef }

// PodRef identifies a Pod.
type PodRef struct {
	Name string
	UID  types.UID
}

func (StopMembers) traits(string) (impact, string) { return disruptive, "stop all members" }

// hibernationRules replace the usual rules while the quorum hibernates. A new quorum still gets its
// formatted PVCs. No rule is needed to resume: missingPods recreates the Pods.
var hibernationRules = []rule{
	{check: "Identity", apply: identityConflict},
	{check: "RestoredClaims", apply: acceptRestored},
	{check: "Bootstrap", apply: bootstrap},
	{check: "Hibernation", apply: stopMembers},
	{check: checkTemplate, apply: invalidTemplate},
}

// hibernates reports whether the members should be stopped. A recovery finishes first.
func (o Observation) hibernates() bool { return o.Want.Hibernated && o.recovering() == nil }

// stopMembers stops all members at once, unless that would lose data.
func stopMembers(o Observation) (Step, bool) {
	var stop StopMembers
	for _, p := range o.Pods {
		votes := slices.ContainsFunc(voterSet(o), func(m member) bool { return m.id == p.NodeID })
		if o.View == nil && len(o.Memory.Voters) == 0 { // the voter set is unknown
			votes = p.NodeID < v1alpha1.FirstObserverID
		}
		c := o.claim(p.Claim)
		diskGoesWithPod := c != nil && c.Deleting && !c.Parked
		justParked := c != nil && c.Parked && o.Now.Sub(c.ParkedAt) < leaverGrace
		switch {
		case p.Terminating:
		case votes && c == nil && p.Running:
			return stall(v1alpha1.ReasonClaimDeleting, "cannot hibernate: PVC %s is gone, so stopping Pod %s would lose its data. "+
				"Delete the Pod yourself if you intend that", p.Claim, p.Name)
		case votes && diskGoesWithPod:
			return stall(v1alpha1.ReasonClaimDeleting, "cannot hibernate: PVC %s is being deleted, so stopping Pod %s would lose its data. "+
				"Unset spec.hibernated until the member is replaced, or delete the Pod yourself", c.Name, p.Name)
		case justParked && p.NodeID < v1alpha1.FirstObserverID:
			return wait(v1alpha1.ReasonHibernating, "waiting for a change of the voter set to finish")
		default:
			stop.Pods = append(stop.Pods, PodRef{p.Name, p.UID})
		}
	}
	if len(stop.Pods) > 0 {
		return do(v1alpha1.ReasonHibernating, fmt.Sprintf("stopping %d members", len(stop.Pods)), stop)
	}
	if i := slices.IndexFunc(o.Pods, func(p Pod) bool { return o.onLostNode(&p) }); i >= 0 {
		return refused(o.Pods[i].stuckTerminating())
	}
	if len(o.Pods) > 0 {
		return waitUntil(EndsByOwnTimeout, v1alpha1.ReasonHibernating, "waiting for the members' Pods to terminate")
	}
	if o.Backup.Pod != nil && !BackupIsKept(o) { // backupActions deletes this Pod
		ends := EndsAtDeadline
		if stopped := o.Backup.MembersStopped; !stopped.IsZero() && o.Now.Sub(stopped) > lastRecordsWait {
			ends = OpenEnded // its Pod may never finish terminating
		}
		return waitUntil(ends, v1alpha1.ReasonHibernating,
			"waiting for the backup to store the last records and exit, for at most %s", lastRecordsWait)
	}
	return Step{}, false
}

// MembersStop reports whether the quorum hibernates, and every member's Pod is terminating or gone.
func MembersStop(o Observation) bool {
	return o.hibernates() && !slices.ContainsFunc(o.Pods, func(p Pod) bool { return !p.Terminating })
}

// membersStopped reports whether no member of a hibernating quorum can acknowledge an append any more.
func (o Observation) membersStopped() bool {
	return o.hibernates() && !slices.ContainsFunc(o.Pods, func(p Pod) bool { return !o.onLostNode(&p) })
}

// lastRecordsWait limits the wait for a backup that is behind but reports no failure of the store. It may never have
// fetched the last records. The limit is longer than the longest backup.interval.
const lastRecordsWait = 90 * time.Second

// backupHibernates reports whether the backup should stop. It runs until the members have stopped and it has stored
// their last records.
func (o Observation) backupHibernates() bool {
	b := o.Backup
	overdue := !b.MembersStopped.IsZero() && o.Now.Sub(b.MembersStopped) > lastRecordsWait
	givenUp := overdue && !b.StoreFailing
	return o.membersStopped() && (!b.behind() || givenUp)
}

// BackupIsKept reports whether the backup outlives the members, because it holds records that the store does not
// accept. Hibernation does not wait for that.
func BackupIsKept(o Observation) bool {
	return o.membersStopped() && o.Backup.behind() && o.Backup.StoreFailing
}

func (b Backup) behind() bool { return b.Running && b.Offset < b.Committed }

// hibernatedRevision returns the revision that the leader ran when the hibernation began, until every voter has a
// Pod again. No member runs meanwhile, so nothing else shows which revision works.
func hibernatedRevision(o Observation) string {
	if !o.hibernates() && !slices.ContainsFunc(voterSet(o), func(m member) bool { return m.missing(o) }) {
		return ""
	}
	if o.hibernates() && LeaderConfirmed(o) && o.pod(o.View.Leader) != nil {
		return o.pod(o.View.Leader).Revision
	}
	return o.Memory.HibernatedRevision
}
