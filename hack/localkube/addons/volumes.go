package main

import (
	"context"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	provisioner = "localkube/folder" // as named by the StorageClass in cluster.yaml

	// The annotations on PVCs and volumes through which the volume controller works with external
	// provisioners:
	// https://github.com/kubernetes/design-proposals-archive/blob/main/storage/volume-provisioning.md
	provisionedFor = "volume.kubernetes.io/storage-provisioner"
	selectedNode   = "volume.kubernetes.io/selected-node"
	provisionedBy  = "pv.kubernetes.io/provisioned-by"
)

// volumes creates a directory for each PVC, and removes it when its volume is released.
type volumes struct {
	client.Client
	folder string
}

func addVolumes(mgr ctrl.Manager, folder string) error {
	v := volumes{mgr.GetClient(), folder}
	if err := ctrl.NewControllerManagedBy(mgr).For(&corev1.PersistentVolumeClaim{}).Complete(reconciler(v.provision)); err != nil {
		return err
	}
	return ctrl.NewControllerManagedBy(mgr).For(&corev1.PersistentVolume{}).Complete(reconciler(v.remove))
}

// reconciler adapts a function that needs to be retried only if it fails.
type reconciler func(context.Context, client.ObjectKey) error

func (r reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	return ctrl.Result{}, client.IgnoreNotFound(r(ctx, req.NamespacedName))
}

// provision creates the volume for a PVC whose Pod has been scheduled.
func (v volumes) provision(ctx context.Context, key client.ObjectKey) error {
	var claim corev1.PersistentVolumeClaim
	if err := v.Get(ctx, key, &claim); err != nil {
		return err
	}
	if claim.Annotations[provisionedFor] != provisioner || claim.Annotations[selectedNode] == "" || claim.Spec.VolumeName != "" ||
		claim.DeletionTimestamp != nil {
		return nil
	}
	var class storagev1.StorageClass
	if err := v.Get(ctx, client.ObjectKey{Name: *claim.Spec.StorageClassName}, &class); err != nil {
		return err
	}
	name := "pvc-" + string(claim.UID)
	path := filepath.Join(v.folder, name)
	if err := os.MkdirAll(path, 0o750); err != nil {
		return err
	}
	if err := os.Chmod(path, 0o777); err != nil { //nolint:gosec // pods run as any user
		return err
	}
	affinity, err := v.affinity(ctx, class.Parameters["pinned"], claim.Annotations[selectedNode])
	if err != nil {
		return err
	}
	err = v.Create(ctx, &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{provisionedBy: provisioner}},
		Spec: corev1.PersistentVolumeSpec{
			StorageClassName:              class.Name,
			PersistentVolumeReclaimPolicy: *class.ReclaimPolicy,
			AccessModes:                   claim.Spec.AccessModes,
			Capacity:                      corev1.ResourceList{corev1.ResourceStorage: claim.Spec.Resources.Requests[corev1.ResourceStorage]},
			ClaimRef: &corev1.ObjectReference{
				Kind: "PersistentVolumeClaim", APIVersion: "v1", Namespace: claim.Namespace,
				Name: claim.Name, UID: claim.UID,
			},
			PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: path}},
			NodeAffinity:           affinity,
		},
	})
	if apierrors.IsAlreadyExists(err) {
		return nil // the volume controller has not bound it yet
	}
	return err
}

// affinity returns the nodes that can mount a new volume of that node. The StorageClass's parameter
// pinned is "true" for a local disk, and "zone" for a zonal one. Every node can mount the others.
func (v volumes) affinity(ctx context.Context, pinned, nodeName string) (*corev1.VolumeNodeAffinity, error) {
	switch pinned {
	case "true":
		return onlyWhere(corev1.LabelHostname, nodeName), nil
	case "zone":
		var node corev1.Node
		if err := v.Get(ctx, client.ObjectKey{Name: nodeName}, &node); err != nil {
			return nil, err
		}
		return onlyWhere(corev1.LabelTopologyZone, node.Labels[corev1.LabelTopologyZone]), nil
	default:
		return nil, nil
	}
}

func onlyWhere(label, value string) *corev1.VolumeNodeAffinity {
	requirement := corev1.NodeSelectorRequirement{Key: label, Operator: corev1.NodeSelectorOpIn, Values: []string{value}}
	term := corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{requirement}}
	return &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}}}
}

// remove deletes one of this provisioner's volumes, including its data, once its PVC is gone.
func (v volumes) remove(ctx context.Context, key client.ObjectKey) error {
	var volume corev1.PersistentVolume
	if err := v.Get(ctx, key, &volume); err != nil {
		return err
	}
	if volume.Annotations[provisionedBy] != provisioner || volume.Status.Phase != corev1.VolumeReleased ||
		volume.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
		return nil
	}
	if err := os.RemoveAll(filepath.Join(v.folder, volume.Name)); err != nil {
		return err
	}
	return v.Delete(ctx, &volume)
}
