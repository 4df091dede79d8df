package quorumtest_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestDisruptionsDoWhatTheySay(t *testing.T) {
	t.Parallel()
	cluster := sharedCluster(t)
	for _, voters := range []int32{1, 3} {
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) {
			t.Parallel()
			mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("of-", voters)}}
			mq.Spec.Voters = &v1alpha1.VotersSpec{Replicas: &voters}
			mq.Spec.Rollout = &v1alpha1.RolloutSpec{MinReadySeconds: new(int32(0))}
			if err := cluster.Client.Create(t.Context(), mq); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { cluster.DeleteWithData(t, mq) })
			cluster.AwaitReady(t, mq)
			pod := func(id int32) (p corev1.Pod) {
				if err := cluster.Client.Get(t.Context(), types.NamespacedName{Namespace: "default", Name: fmt.Sprint(mq.Name, "-", id)}, &p); err != nil {
					t.Fatal(err)
				}
				return p
			}

			first := *mq.Status.Leader
			cluster.KillLeader(t, mq)
			second := *mq.Status.Leader
			if second.Epoch <= first.Epoch || (voters > 1 && second.NodeID == first.NodeID) {
				t.Errorf("the leader was %+v, and after KillLeader is %+v", first, second)
			}
			if restarts := pod(first.NodeID).Status.ContainerStatuses[0].RestartCount; restarts == 0 {
				t.Error("the killed member was not restarted")
			}

			before := map[types.UID]bool{}
			for id := range voters {
				before[pod(id).UID] = true
			}
			cluster.RollingUpdate(t, mq)
			for id := range voters {
				if before[pod(id).UID] {
					t.Errorf("RollingUpdate did not replace voter %d", id)
				}
			}
			if third := *mq.Status.Leader; third.Epoch <= second.Epoch {
				t.Errorf("the leader was %+v, and after RollingUpdate is %+v", second, third)
			}
			conn, err := cluster.Node.Dial(t.Context(), "tcp", mq.Name+"-0."+mq.Name+"-peers.default.svc:9092") // the manual promises this method
			if err != nil {
				t.Fatal(err)
			}
			conn.Close()
		})
	}
}
