package plan

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// StopMembers deletes all members' Pods for spec.hibernated. Their PVCs stay.
type StopMembers struct{ Pods []PodRef }

// PodRef identifies a Pod.
type PodRef struct {
	Name string
	UID  types.UID
}

func (StopMembers) traits() (impact, string) { return disruptive, "stop all members" }

// hibernationRules replace the usual rules while the quorum hibernates. A new quorum still gets its
// formatted PVCs. No rule is needed to resume: missingPods recreates the Pods.
var hibernationRules = []func(Observation) (Step, bool){identityConflict, acceptRestored, bootstrap, stopMembers, invalidTemplate}

// hibernates reports whether the members should be stopped. A recovery finishes first.
func (o Observation) hibernates() bool { return o.Want.Hibernated && o.recovering() == nil }

// stopMembers stops all members at once, unless that would lose data.
func stopMembers(o Observation) (Step, bool) {
	var stop StopMembers
	for _, p := range o.Pods {
		switch c := o.claim(p.Claim); {
		case p.Terminating:
		case c == nil && p.Running && o.entry(p.NodeID) != nil:
			return stall(v1alpha1.ReasonClaimDeleting, "cannot hibernate: PVC %s is gone, so stopping Pod %s would lose its data. "+
				"Delete the Pod yourself if you intend that", p.Claim, p.Name)
		case c != nil && c.Deleting && !c.Parked:
			return stall(v1alpha1.ReasonClaimDeleting, "cannot hibernate: PVC %s is being deleted, so stopping Pod %s would lose its data. "+
				"Unset spec.hibernated until the member is replaced, or delete the Pod yourself", c.Name, p.Name)
		case c != nil && c.Parked && p.NodeID < v1alpha1.FirstObserverID && o.Now.Sub(c.ParkedAt) < leaverGrace:
			return wait(v1alpha1.ReasonHibernating, "waiting for a change of the voter set to finish")
		default:
			stop.Pods = append(stop.Pods, PodRef{p.Name, p.UID})
		}
	}
	if len(stop.Pods) > 0 {
		return do(v1alpha1.ReasonHibernating, fmt.Sprintf("stopping %d members", len(stop.Pods)), stop)
	}
	if i := slices.IndexFunc(o.Pods, func(p Pod) bool { return o.onLostNode(&p) }); i >= 0 {
		return refused(stuckTerminating(&o.Pods[i]))
	}
	if len(o.Pods) > 0 {
		return wait(v1alpha1.ReasonHibernating, "waiting for the members' Pods to terminate")
	}
	if o.Backup.Pod != nil { // backupActions deletes this Pod
		return wait(v1alpha1.ReasonHibernating, "waiting for the backup's Pod to terminate")
	}
	return Step{}, false
}

// backupHibernates reports whether the backup should stop. It runs until no member can acknowledge an
// append any more, so that it stores the last records.
func (o Observation) backupHibernates() bool {
	return o.hibernates() && !slices.ContainsFunc(o.Pods, func(p Pod) bool { return !o.onLostNode(&p) })
}
