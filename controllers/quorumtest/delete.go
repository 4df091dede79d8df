package quorumtest

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// DeleteWithData deletes a quorum, if it still exists, and also the PVCs and Secrets that Kubernetes would keep. It returns when they
// are gone, so that the next quorum with this name starts from empty volumes. It needs only the name and namespace of mq.
//
// If a controller would create the quorum again, delete that controller's resource first. DeleteWithData also works in t.Cleanup,
// and in Ginkgo's DeferCleanup.
func (c *Cluster) DeleteWithData(t testing.TB, mq *v1alpha1.MetadataQuorum) {
	t.Helper()
	c.reportIfFailed(t, mq)

	const timeout = 2 * time.Minute
	left := "it"
	// The context of the test has ended when its cleanups run.
	err := wait.PollUntilContextTimeout(context.Background(), pollPeriod, timeout, true, func(ctx context.Context) (done bool, err error) {
		next, err := c.deleteNext(ctx, mq)
		if err == nil {
			left = next
		}
		return left == "", err
	})
	if err != nil {
		t.Fatalf("delete the quorum %s: %s is left; does it have a finalizer, or does a controller create it again? %v", mq.Name, left, err)
	}
}

// deleteNext deletes the quorum, or else its objects. It names one object that existed, or returns "" if there was none.
func (c *Cluster) deleteNext(ctx context.Context, mq *v1alpha1.MetadataQuorum) (string, error) {
	// In the foreground, the simulated garbage collector keeps the quorum until its Pods have stopped.
	if err := c.Client.Delete(ctx, mq, client.PropagationPolicy(metav1.DeletePropagationForeground)); err == nil {
		return "the MetadataQuorum", nil
	} else if client.IgnoreNotFound(err) != nil {
		return "", err
	}
	left := ""
	for _, kind := range []string{"Secret", "PersistentVolumeClaim", "ConfigMap", "Pod"} {
		var list metav1.PartialObjectMetadataList
		list.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind(kind))
		if err := c.Client.List(ctx, &list, client.InNamespace(mq.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: mq.Name}); err != nil {
			return "", err
		}
		for i := range list.Items {
			left = fmt.Sprint(kind, " ", list.Items[i].Name)
			if err := c.Client.Delete(ctx, &list.Items[i]); client.IgnoreNotFound(err) != nil {
				return "", err
			}
		}
	}
	return left, nil
}
