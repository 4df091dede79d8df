package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/internal/testing/pasted"
	"github.com/kraft-operator/kraft-operator/quorum/cli"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// disk returns a volume that is named after its directory. A directory's name is one letter, which also gives its node ID.
func disk(cluster, directory string, epoch int32, offset int64, voters string) *volume {
	key := func(letter rune) voterKey { return voterKey{(letter - 'a') % 3, string(letter)} }
	v := &volume{Name: directory, ClusterID: cluster, voterKey: key(rune(directory[0])), Epoch: epoch, Offset: offset, Topic: v1alpha1.DefaultTopic}
	for _, letter := range voters {
		v.Voters = append(v.Voters, key(letter))
	}
	return v
}

func TestAdoptChoosesTheNewestVoterSetOrNamesTheNextCommand(t *testing.T) {
	damaged := disk("x", "b", 2, 50, "abc")
	damaged.Damaged = true
	for name, c := range map[string]struct {
		volumes         []*volume
		spec            v1alpha1.MetadataQuorumSpec
		withoutMajority bool
		adopts, refusal string
	}{
		"a replaced voter's volume is left out": {
			volumes: []*volume{disk("x", "a", 1, 20, "abc"), disk("x", "b", 2, 50, "bcd"), disk("x", "c", 2, 49, "bcd"), disk("x", "d", 2, 50, "bcd")},
			adopts:  "b c d",
		},
		"a higher epoch beats a longer log": {
			volumes: []*volume{disk("x", "a", 1, 90, "abc"), disk("x", "b", 2, 50, "bcd"), disk("x", "d", 2, 50, "bcd")}, adopts: "b d",
		},
		"an observer's volume shows the newest set": {
			volumes: []*volume{disk("x", "z", 2, 60, "bcd"), disk("x", "b", 2, 50, "bcd"), disk("x", "c", 1, 20, "abc")}, adopts: "b c",
		},
		"volumes without records do not count": {
			volumes: []*volume{{Name: "empty"}, disk("y", "d", 0, 0, "def"), disk("x", "a", 1, 5, "a")}, adopts: "a",
		},
		"a majority of an old set is not enough": {
			volumes: []*volume{disk("x", "a", 1, 20, "abc"), disk("x", "b", 2, 50, "bcd")}, refusal: "orders b --without-majority",
		},
		"unless the user asks for a minority": {
			volumes: []*volume{disk("x", "a", 1, 20, "abc"), disk("x", "b", 2, 50, "bcd")}, withoutMajority: true, adopts: "b",
		},
		"a damaged volume is no part of a majority": {volumes: []*volume{disk("x", "a", 2, 50, "abc"), damaged}, refusal: "only 1 of the 3"},
		"two clusters, even if only one has a majority": {
			volumes: []*volume{disk("x", "a", 2, 50, "abc"), disk("y", "d", 1, 3, "d")},
			refusal: "for cluster x up to offset 50, run kubectl quorum adopt -n shop orders a; for cluster y up to offset 3, run",
		},
		"spec.clusterID selects one": {
			volumes: []*volume{disk("x", "a", 2, 50, "a"), disk("y", "d", 1, 3, "d")}, spec: v1alpha1.MetadataQuorumSpec{ClusterID: new("x")}, adopts: "a",
		},
		"the lost voters of a recovery": {
			volumes: []*volume{disk("x", "a", 1_000_002, 1e9, "a"), disk("x", "b", 2, 50, "abc"), disk("x", "c", 2, 50, "abc")},
			refusal: "offset 50, run kubectl quorum adopt -n shop orders b c",
		},
		"copies of one disk": {
			volumes: []*volume{disk("x", "a", 2, 50, "abc"), disk("x", "a2", 1, 20, "abc"), disk("x", "b", 2, 50, "abc")},
			refusal: "PVs a and a2 are copies",
		},
		"an unreadable volume": {volumes: []*volume{{Name: "far", Unread: true}, disk("x", "a", 1, 5, "a")}, refusal: "-n shop orders a"},
		"another topic": {
			volumes: []*volume{disk("x", "a", 1, 5, "a")}, spec: v1alpha1.MetadataQuorumSpec{Topic: new("flags")}, refusal: "spec.topic is flags",
		},
		"only an observer": {volumes: []*volume{disk("x", "z", 1, 5, "a")}, withoutMajority: true, refusal: "restore a backup"},
	} {
		a := &adoption{cluster: &cluster{namespace: "shop"}, name: "orders", withoutMajority: c.withoutMajority}
		h, err := a.choose(&c.spec, c.volumes)
		if c.refusal != "" {
			if err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: got %v, want a refusal with %q", name, err, c.refusal)
			}
		} else if got := strings.Join(names(h.voters), " "); err != nil || got != c.adopts {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.adopts)
		}
	}
}

func TestAdoptReadsTheOutputOfVerify(t *testing.T) {
	const clusterID, directoryID = "MkU3OEVBNTcwNTJENDM2Qg", "b8tRS7h4TJ2Vt43Dp85v2A"
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "quorum.properties")
	quorum := func(args ...string) string {
		var log bytes.Buffer
		cli.Run(t.Context(), cli.Env{Args: args, Stdout: &log, Stderr: &log, LookupEnv: os.LookupEnv, FS: vfs.OS})
		return log.String()
	}
	if got := parseVerified(quorum("verify", "-o", "json", dir)); got.Unread || got.ClusterID != "" {
		t.Errorf("an empty volume: got %+v", got)
	}
	properties := fmt.Sprintf("node.id=2\nlog.dirs=%s\nlisteners=CONTROLLER://127.0.0.1:9093\ncontroller.quorum.bootstrap.servers=127.0.0.1:9093\n", dir)
	if err := os.WriteFile(file, []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Log(quorum("format", "-t", clusterID, "-c", file, "--standalone", "--directory-id", directoryID))
	self := voterKey{2, directoryID}
	want := &volume{ClusterID: clusterID, voterKey: self, Topic: v1alpha1.DefaultTopic, Voters: []voterKey{self}}
	if diff := cmp.Diff(want, parseVerified(quorum("verify", "-o", "json", dir)), cmp.AllowUnexported(volume{})); diff != "" {
		t.Errorf("a formatted volume (-want +got):\n%s", diff)
	}
	if err := os.WriteFile(filepath.Join(dir, v1alpha1.DefaultTopic+"-0", "quorum-state"), []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := parseVerified(quorum("verify", "-o", "json", dir)); !got.Damaged || got.voterKey != self || !strings.Contains(got.Note, "quorum-state") {
		t.Errorf("a damaged volume: got %+v", got)
	}
}

// adoptionAmong returns an adoption for the quorum shop/orders in a cluster with these objects.
func adoptionAmong(t *testing.T, intercept interceptor.Funcs, objects ...client.Object) *adoption {
	t.Helper()
	scheme := runtime.NewScheme()
	if corev1.AddToScheme(scheme) != nil || v1alpha1.AddToScheme(scheme) != nil {
		t.Fatal("no scheme")
	}
	c := fake.NewClientBuilder().WithScheme(scheme).WithObjects(objects...).WithInterceptorFuncs(intercept).Build()
	return &adoption{cluster: &cluster{Client: c, namespace: "shop", progress: io.Discard, out: io.Discard}, name: "orders", asJSON: func() bool { return false }}
}

func TestAdoptRetainsAVolumeAgainBeforeItDeletesItsPVC(t *testing.T) {
	earlier := &corev1.ObjectReference{Namespace: "shop", Name: "orders-1-0123abcd", UID: "earlier"}
	listed := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}, Spec: corev1.PersistentVolumeSpec{
		PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain, ClaimRef: earlier,
	}}
	pvc := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: resources.AdoptedClaimName("orders", "pv")}}
	pv := listed.DeepCopy()
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: pvc.Name, UID: "own"}
	var policyAtDeletion corev1.PersistentVolumeReclaimPolicy
	a := adoptionAmong(t, interceptor.Funcs{Delete: func(ctx context.Context, c client.WithWatch, obj client.Object, _ ...client.DeleteOption) error {
		if _, isPVC := obj.(*corev1.PersistentVolumeClaim); isPVC && c.Get(ctx, client.ObjectKeyFromObject(pv), pv) == nil {
			policyAtDeletion = pv.Spec.PersistentVolumeReclaimPolicy
		}
		return c.Delete(ctx, obj)
	}}, pv, pvc)
	if err := errors.Join(a.release(t.Context(), listed), a.Get(t.Context(), client.ObjectKeyFromObject(pv), pv)); err != nil {
		t.Fatal(err)
	}
	if policyAtDeletion != corev1.PersistentVolumeReclaimRetain || *pv.Spec.ClaimRef != *earlier {
		t.Errorf("the PVC was deleted under the policy %q, and the claimRef is %v", policyAtDeletion, pv.Spec.ClaimRef)
	}
}

func TestAdoptTakesNoVolumeFromAnotherPVC(t *testing.T) {
	listed := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}
	listed.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	pv := listed.DeepCopy()
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "other", Name: "database"}
	a := adoptionAmong(t, interceptor.Funcs{}, pv)
	err := a.setClaimRef(t.Context(), listed, &corev1.ObjectReference{Namespace: "shop", Name: "own"})
	if err == nil || !strings.Contains(err.Error(), "PVC database in namespace other") {
		t.Errorf("got %v, want a refusal that names the other PVC", err)
	}
}

func TestAdoptAdviceTakesWhatAVolumeHoldsAsText(t *testing.T) {
	for _, name := range pasted.Hostile {
		hostile := disk(name, "d", 1, 3, "d")
		hostile.Name = name
		a := &adoption{cluster: &cluster{namespace: "shop"}, name: "orders"}
		_, err := a.choose(&v1alpha1.MetadataQuorumSpec{}, []*volume{disk("x", "a", 2, 50, "a"), hostile})
		_, command, _ := strings.Cut(fmt.Sprint(err), "up to offset 3, run ")
		if diff := cmp.Diff([][]string{{"kubectl", "quorum", "adopt", "-n", "shop", "orders", name}}, pasted.Run(t, command)); diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
		if strings.ContainsAny(fmt.Sprint(err), "\n\x1b") {
			t.Errorf("the message %q has control characters", err)
		}
	}
}
