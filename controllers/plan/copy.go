package plan

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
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

	// The revisions mark the quorum as a copy, and the ConfigMaps have the original's addresses too.
	deleteLeftovers := shellquote.Command("kubectl delete configmap,controllerrevision -n %s -l %s=%s",
		o.Want.Namespace, v1alpha1.LabelQuorum, o.Want.Name)
	return Finding{
		Subject: Subject{Check: "Identity"}, Reason: v1alpha1.ReasonIdentityConflict,
		Stalled: true, ExplainsOutage: true, Again: pollQuiet,
		Message: fmt.Sprintf("this is a copy of a quorum in namespace %[1]s, and its members would join that quorum, "+
			"so the operator stops its Pods and keeps its PVCs, and "+PodsNotRecreated+". "+
			"If the original is lost, you can restore it into namespace %[1]s. "+
			"For a new quorum or a clone (spec.restore.from) in this namespace, first delete the copy's PVCs. "+
			"You may keep them only if the original is gone for good. To free this namespace, then run: %[2]s",
			o.CopiedFrom, deleteLeftovers),
	}.step(actions...)
}
