package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// These tests run the whole command against a fake API server, on which every Pod has ended as soon as it is created.

// quorumOf returns the quorum shop/orders. Without a cluster ID, it is paused.
func quorumOf(cluster string) *v1alpha1.MetadataQuorum {
	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}
	mq.Spec.Paused, mq.Status.ClusterID = new(cluster == ""), cluster
	if cluster != "" {
		mq.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBootstrapped, Status: metav1.ConditionTrue}}
	}
	return mq
}

// claimedBy returns a PV with the reclaim policy Delete. Its name is CLUSTER-NODEID, and tells what it holds.
func claimedBy(name, namespace, claim string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PersistentVolumeSpec{
		PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete, ClaimRef: &corev1.ObjectReference{Namespace: namespace, Name: claim, UID: "earlier"},
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
	}}
}

func releasedVolumes(names ...string) []client.Object {
	var pvs []client.Object
	for i, name := range names {
		pvs = append(pvs, claimedBy(name, "shop", fmt.Sprintf("orders-%d-0123abcd", i)))
	}
	return pvs
}

// liveQuorum returns a quorum that runs cluster "live" on an adopted PV, whose PVC is named like those of the command.
func liveQuorum() []client.Object {
	pvc := resources.VolumeClaim(quorumOf("live"), claimedBy("live-0", "", ""))
	pvc.Labels, pvc.Annotations = map[string]string{v1alpha1.LabelQuorum: "orders"}, map[string]string{v1alpha1.AnnotationClusterID: "live"}
	mq := quorumOf("live")
	mq.Status.Members = []v1alpha1.MemberStatus{{Role: v1alpha1.RoleVoter, Claim: pvc.Name}}
	return []client.Object{mq, pvc, claimedBy("live-0", "shop", pvc.Name)}
}

// adoptionWith returns an adoption and its output. admit may reject or inspect each object that it creates.
func adoptionWith(t *testing.T, admit func(client.Client, client.Object) error, objects ...client.Object) (*adoption, *strings.Builder) {
	t.Helper()
	a := adoptionAmong(t, interceptor.Funcs{Create: func(ctx context.Context, c client.WithWatch, obj client.Object, _ ...client.CreateOption) error {
		if admit != nil {
			if err := admit(c, obj); err != nil {
				return err
			}
		}
		if pod, ok := obj.(*corev1.Pod); ok {
			ended := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: resources.ContainerName, State: ended}}
		}
		return c.Create(ctx, obj)
	}}, objects...)
	logs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, pv := range objects {
			if cluster, id, _ := strings.Cut(pv.GetName(), "-"); strings.Contains(r.URL.Path, a.objectFor(pv.GetName()).Name) {
				fmt.Fprintf(w, `{"whole":true,"meta":{"clusterId":%q,"nodeId":%s,"directoryId":"d"},"logs":[{"name":"%s-0","end":9,"voters":["0@d","1@d","2@d"]}]}`,
					cluster, id, v1alpha1.DefaultTopic)
			}
		}
	}))
	t.Cleanup(logs.Close)
	out := &strings.Builder{}
	a.kube, a.out = kubernetes.NewForConfigOrDie(&rest.Config{Host: logs.URL, QPS: -1}), out
	return a, out
}

// stateOf lists the retained PVs, the PVs with another claimRef than at first, and the number of PVCs and Pods.
func stateOf(t *testing.T, a *adoption) string {
	t.Helper()
	var pvs corev1.PersistentVolumeList
	var claims corev1.PersistentVolumeClaimList
	var pods corev1.PodList
	if err := errors.Join(a.List(t.Context(), &pvs), a.List(t.Context(), &claims), a.List(t.Context(), &pods, client.InNamespace("shop"))); err != nil {
		t.Fatal(err)
	}
	var retained, rebound []string
	for _, pv := range pvs.Items {
		if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
			retained = append(retained, pv.Name)
		}
		if pv.Spec.ClaimRef.UID != "earlier" {
			rebound = append(rebound, pv.Name)
		}
	}
	return fmt.Sprintf("retained %v, rebound %v, %d PVCs, %d Pods", retained, rebound, len(claims.Items), len(pods.Items))
}

func TestAdoptDiagnosesBeforeItAdvises(t *testing.T) {
	const stop = "kubectl delete mq -n shop orders"
	lost := liveQuorum()
	mq := lost[0].(*v1alpha1.MetadataQuorum)
	mq.Status.Conditions = append(mq.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionStalled, Reason: v1alpha1.ReasonMajorityLost})
	for name, c := range map[string]struct {
		objects               []client.Object
		named                 []string
		dryRun, advisesToStop bool
		refusal, shows, state string
	}{
		"a healthy quorum has no other volumes": {
			objects: liveQuorum(), refusal: "nothing to adopt", state: "retained [], rebound [], 1 PVCs, 0 Pods",
		},
		"the only free volume is a replaced voter's": {
			objects: append(liveQuorum(), releasedVolumes("live-1")...),
			refusal: "nothing to adopt", shows: "live-1", state: "retained [live-1], rebound [], 1 PVCs, 0 Pods",
		},
		"the free volumes are too few to replace the quorum": {
			objects: append(liveQuorum(), releasedVolumes("old-1")...),
			refusal: "no majority", shows: "old-1", state: "retained [live-0 old-1], rebound [], 1 PVCs, 0 Pods",
		},
		"the free volumes hold an earlier cluster": {
			objects: append(liveQuorum(), releasedVolumes("live-1", "old-0", "old-1")...), advisesToStop: true,
			refusal: "then run kubectl quorum adopt -n shop orders old-0 old-1", shows: "old-1",
			state: "retained [live-0 live-1 old-0 old-1], rebound [], 1 PVCs, 0 Pods",
		},
		"all PVs of the quorum are retained, even if others are named": {
			objects: append(liveQuorum(), claimedBy("old-0", "other", "x"), claimedBy("old-1", "other", "y"), claimedBy("old-2", "shop", "orders-1-0123abcd"),
				claimedBy("of-another-namespace", "other", "orders-1-0123abcd"), claimedBy("of-another-quorum", "shop", "orders-2-1-0123abcd")),
			named: []string{"old-0", "old-1"}, advisesToStop: true, refusal: "kubectl delete pvc -n shop orders-pv-",
			state: "retained [live-0 old-0 old-1 old-2], rebound [], 1 PVCs, 0 Pods",
		},
		"the quorum has lost its majority, but not its PVs": {
			objects: append(lost, releasedVolumes("live-1")...), advisesToStop: true,
			refusal: "then run this command again", shows: "live-1", state: "retained [live-0 live-1], rebound [], 1 PVCs, 0 Pods",
		},
		"the PVCs are gone, and the conditions do not say so": {
			objects: append(liveQuorum()[:1], releasedVolumes("live-0")...), advisesToStop: true,
			refusal: "then run this command again", shows: "live-0", state: "retained [live-0], rebound [], 0 PVCs, 0 Pods",
		},
		"a dry run beside a running quorum": {
			objects: append(liveQuorum(), releasedVolumes("old-0", "old-1")...), dryRun: true,
			shows: "in use by PVC", state: "retained [old-0 old-1], rebound [], 1 PVCs, 0 Pods",
		},
		"a dry run for a paused quorum": {
			objects: append(releasedVolumes("old-0", "old-1"), quorumOf("")), dryRun: true,
			shows: "Nothing was adopted", state: "retained [old-0 old-1], rebound [], 0 PVCs, 0 Pods",
		},
		"there is no manifest yet": {
			objects: releasedVolumes("old-0"), refusal: "spec.paused: true", state: "retained [old-0], rebound [], 0 PVCs, 0 Pods",
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, out := adoptionWith(t, nil, c.objects...)
			a.dryRun = c.dryRun
			err := a.run(t.Context(), c.named)
			if text := fmt.Sprint(err); (err == nil) != (c.refusal == "") || !strings.Contains(text, c.refusal) || strings.Contains(text, stop) != c.advisesToStop {
				t.Errorf("got %v, want %q, and the advice to stop the quorum: %t", err, c.refusal, c.advisesToStop)
			}
			if !strings.Contains(out.String(), c.shows) {
				t.Errorf("the output lacks %q:\n%s", c.shows, out)
			}
			if got := stateOf(t, a); got != c.state {
				t.Errorf("got %s, want %s", got, c.state)
			}
		})
	}
}

func TestAdoptNeedsNoMoreQuotaThanTheVoters(t *testing.T) {
	lagged := false
	quota := func(c client.Client, obj client.Object) error {
		var claims corev1.PersistentVolumeClaimList
		if err := c.List(t.Context(), &claims); err != nil {
			return err
		}
		switch obj.(type) {
		case *corev1.Pod:
			if len(claims.Items) > 1 {
				t.Errorf("%d volumes are read at once", len(claims.Items))
			}
		case *corev1.PersistentVolumeClaim:
			if len(claims.Items) >= 2 || !lagged { // the first rejection is that of a quota which is about to be freed
				lagged = true
				return apierrors.NewForbidden(corev1.Resource("persistentvolumeclaims"), obj.GetName(), errors.New("exceeded quota: small"))
			}
		}
		return nil
	}
	objects := append(releasedVolumes("old-0", "old-1", "old-1000", "old-1001"), quorumOf(""),
		&corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "small"}})
	a, _ := adoptionWith(t, quota, objects...)
	if err := a.run(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if got, want := stateOf(t, a), "retained [old-0 old-1 old-1000 old-1001], rebound [old-0 old-1], 2 PVCs, 0 Pods"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAdoptUsesTheOperatorsPullSecretsAndTheMembersAccount(t *testing.T) {
	env := []corev1.EnvVar{{Name: "IMAGE_PULL_SECRETS", Value: "a, b"}}
	for name, manager := range map[string]corev1.Container{
		"the chart's flag":    {Args: []string{"--leader-elect", "--image-pull-secrets=a,b"}, Env: []corev1.EnvVar{{Name: env[0].Name, Value: "overridden"}}},
		"a flag with a space": {Args: []string{"-image-pull-secrets", "a,b"}},
		"the variable":        {Env: env},
	} {
		operator := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "system", Name: "operator", Labels: map[string]string{"app.kubernetes.io/name": operatorName}}}
		operator.Spec.Containers = []corev1.Container{manager}
		var got []corev1.LocalObjectReference
		a, _ := adoptionWith(t, func(c client.Client, obj client.Object) error {
			pod, ok := obj.(*corev1.Pod)
			if !ok {
				return nil
			}
			got = pod.Spec.ImagePullSecrets
			return c.Get(t.Context(), client.ObjectKey{Namespace: "shop", Name: pod.Spec.ServiceAccountName}, &corev1.ServiceAccount{})
		}, append(releasedVolumes("old-0"), quorumOf(""), operator)...)
		a.dryRun = true
		if err := a.run(t.Context(), nil); err != nil || !cmp.Equal(got, []corev1.LocalObjectReference{{Name: "a"}, {Name: "b"}}) {
			t.Errorf("%s: got %v, %v, want a and b", name, got, err)
		}
	}
}
