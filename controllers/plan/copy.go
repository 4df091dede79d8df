package plan

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// stopCopy is the step of a quorum that a backup tool has restored into another namespace. Its
// volumes and configuration have the original's addresses, so each of its members would take the
// place of an original that restarts, and its backup would write to the original's store.
//
// Neither a pause, which is copied too, nor a name conflict holds this up. The step adopts nothing,
// so the copy stays recognizable, and its PVCs outlive the resource.
func stopCopy(o Observation) Step {
	var actions []Action
	if pod := o.Backup.Pod; pod != nil && pod.Deadline.IsZero() {
		actions = append(actions, DeleteBackupPod{UID: pod.UID})
	}

	var stop StopMembers
	for _, p := range o.Pods {
		if !p.Terminating {
			stop.Pods = append(stop.Pods, PodRef{Name: p.Name, UID: p.UID})
		}
	}
	if len(stop.Pods) > 0 {
		actions = append(actions, stop)
	}

	return Finding{
		Subject: Subject{Check: "Identity"}, Reason: v1alpha1.ReasonIdentityConflict,
		Stalled: true, ExplainsOutage: true, Again: pollQuiet,
		Message: fmt.Sprintf("this is a copy of a quorum in namespace %[1]s, and its members would join that quorum, "+
			"so the operator stops its Pods and keeps its PVCs. If the original is lost, restore it into namespace %[1]s. "+
			"For a second quorum, clone the original's backup into an empty namespace with spec.restore.from", o.CopiedFrom),
	}.step(actions...)
}
