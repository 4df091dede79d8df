package resources

import (
	"encoding/json"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// recoverLabel is the value of LabelFormat on Pods that modify a disk for a recovery.
const recoverLabel = "recover"

// Recovers reports whether a one-shot Pod was built by RecoverPod.
func Recovers(pod *corev1.Pod) bool { return pod.Labels[v1alpha1.LabelFormat] == recoverLabel }

// RecoverPod builds the one-shot Pod that makes the member on a PVC the only voter. It runs the
// operator's image, because the image of the desired revision may be broken.
func RecoverPod(mq *v1alpha1.MetadataQuorum, s *Stored, a plan.CreateRecoverPod, image string) *corev1.Pod {
	pod := oneShotPod(mq, s, plan.CreateFormatPod{NodeID: a.NodeID, Claim: a.Claim, ClaimUID: a.ClaimUID, Revision: a.Revision})
	pod.Name = plan.RecoverPodName(mq.Name, a.NodeID)
	pod.Spec.Hostname = pod.Name
	pod.Labels[v1alpha1.LabelFormat] = recoverLabel
	c := &pod.Spec.Containers[0]
	c.Image = image
	c.Args = []string{"recover", dataDir, "--accept", a.Verdict}
	if a.As != a.NodeID {
		c.Args = append(c.Args, "--node-id", strconv.Itoa(int(a.As)))
	}
	return pod
}

// Recovery marks the PVC whose log a recovery keeps, or removes the mark if r is nil. When the
// recovery is done, it also labels the PVC with the member's new node ID.
func Recovery(mq *v1alpha1.MetadataQuorum, claim metav1.Object, r *plan.Recovery) {
	annotations := claim.GetAnnotations()
	delete(annotations, v1alpha1.AnnotationRecovery)
	if r != nil {
		text, err := json.Marshal(r)
		if err != nil {
			panic(err) // cannot happen: r holds only strings and numbers
		}
		annotations = with(annotations, map[string]string{v1alpha1.AnnotationRecovery: string(text)})
		if r.Done {
			claim.SetLabels(with(claim.GetLabels(), claimLabels(mq, r.NodeID)))
		}
	}
	claim.SetAnnotations(annotations)
}

// recovery parses a PVC's AnnotationRecovery. It returns nil if there is none, or if it is in another
// release's format.
func recovery(claim metav1.Object) *plan.Recovery {
	var r plan.Recovery
	if json.Unmarshal([]byte(claim.GetAnnotations()[v1alpha1.AnnotationRecovery]), &r) != nil {
		return nil
	}
	return &r
}
