package envtest_test

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// awaitQuorum waits until a quorum passes a check, and returns it. It watches the quorum, because
// polling would use more of the API server's CPU than the operator does. The check also runs four times
// a second, so it may look at other objects.
func awaitQuorum(
	ctx context.Context, mq *v1alpha1.MetadataQuorum, timeout time.Duration, check func(Gomega, *v1alpha1.MetadataQuorum),
) *v1alpha1.MetadataQuorum {
	GinkgoHelper()
	live := refreshed(ctx, mq)
	changes, err := c.Watch(ctx, &v1alpha1.MetadataQuorumList{}, client.InNamespace(mq.Namespace),
		client.MatchingFields{"metadata.name": mq.Name}, &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: "0"}})
	Expect(err).NotTo(HaveOccurred())
	defer changes.Stop()
	var wait time.Duration
	Eventually(func(g Gomega) {
		live, wait = newest(changes, live, wait), 250*time.Millisecond
		check(g, live)
	}).WithContext(ctx).WithPolling(time.Millisecond).WithTimeout(timeout).Should(Succeed())
	return live
}

// newest waits for a version of the quorum that is newer than known, and returns the last one that has
// arrived.
func newest(changes watch.Interface, known *v1alpha1.MetadataQuorum, wait time.Duration) *v1alpha1.MetadataQuorum {
	for {
		select {
		case <-time.After(wait):
			return known
		case event := <-changes.ResultChan():
			mq, ok := event.Object.(*v1alpha1.MetadataQuorum)
			if !ok || event.Type == watch.Deleted {
				StopTrying("the quorum was deleted, or its watch has ended").Attach("event", event).Now()
			}
			// A watch starts from the API server's cache, which may be behind.
			if order, _ := resourceversion.CompareResourceVersion(mq.ResourceVersion, known.ResourceVersion); order > 0 {
				known, wait = mq, time.Millisecond
			}
		}
	}
}
