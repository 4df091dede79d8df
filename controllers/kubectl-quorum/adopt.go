package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/cli/remote"
)

// adoption is one run of `kubectl quorum adopt`. adopt_read.go reads the volumes, and adopt_choose.go chooses among them.
type adoption struct {
	*cluster
	name            string
	withoutMajority bool
	timeout         time.Duration
	asJSON          func() bool
}

func newAdopt(c *cluster) *cobra.Command {
	a := &adoption{cluster: c}
	cmd := &cobra.Command{
		Use:   "adopt NAME [PV…]",
		Short: "Bring back a quorum from its retained PersistentVolumes",
		Long: `Bring back a quorum whose PVCs are gone from its PersistentVolumes. Apply its manifest with spec.paused: true first, with
the same name and namespace as before, and remove that field afterwards.

The command sets the reclaim policy of every candidate to Retain, and reads each in a Pod that mounts it read-only. It creates
PVCs for the volumes of the newest voter set, and leaves the others as they are. It refuses if it finds no majority of those
voters, or more than one history. After an interruption, run it again.

The candidates are the PVs that you name, or else those whose claimRef names a PVC of this quorum.`,
		Example: `  kubectl quorum adopt orders
  kubectl quorum adopt orders pv-a pv-b pv-c`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("no quorum is named: expected the name of its MetadataQuorum")
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&a.withoutMajority, "without-majority", false, "also adopt a minority of the voters, so that a QuorumRecovery can use it")
	cmd.Flags().DurationVar(&a.timeout, "timeout", 5*time.Minute, "how long to wait for the Pods that read the volumes to start")
	a.asJSON = remote.JSONFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		a.name = strings.TrimPrefix(args[0], "mq/")
		if err := c.connect(); err != nil {
			return err
		}
		return a.run(cmd.Context(), args[1:])
	}
	return cmd
}

func (a *adoption) run(ctx context.Context, named []string) error {
	candidates, err := a.retainCandidates(ctx, named)
	if err != nil {
		return err
	}
	mq, err := a.pausedQuorum(ctx, candidates)
	if err != nil {
		return err
	}
	volumes, err := a.readAll(ctx, mq, candidates)
	if err == nil {
		err = a.adopt(ctx, mq, candidates, volumes)
	}
	unused := slices.DeleteFunc(slices.Clone(candidates), func(pv corev1.PersistentVolume) bool {
		return slices.ContainsFunc(volumes, func(v *volume) bool { return v.Name == pv.Name && v.Adopted })
	})
	return errors.Join(err, a.releaseAll(context.WithoutCancel(ctx), unused), a.print(volumes, err))
}

// retainCandidates returns the PVs to read. It sets the policy Retain on them, and on all other PVs of the quorum, because
// the next step may be to delete their PVCs.
func (a *adoption) retainCandidates(ctx context.Context, named []string) ([]corev1.PersistentVolume, error) {
	var all corev1.PersistentVolumeList
	if err := a.List(ctx, &all); err != nil {
		return nil, fmt.Errorf("list PVs: %w", err)
	}
	labelled, err := a.labelledClaims(ctx)
	if err != nil {
		return nil, err
	}
	var candidates []corev1.PersistentVolume
	for _, pv := range all.Items {
		ref := pv.Spec.ClaimRef
		ofQuorum := ref != nil && ref.Namespace == a.namespace && (resources.IsClaimName(a.name, ref.Name) || slices.Contains(labelled, ref.Name))
		isNamed := slices.Contains(named, pv.Name)
		if ofQuorum || isNamed {
			if err := a.retain(ctx, &pv); err != nil {
				return nil, err
			}
		}
		if isNamed || (ofQuorum && len(named) == 0) {
			candidates = append(candidates, pv)
		}
	}
	for _, name := range named {
		if !slices.ContainsFunc(candidates, func(pv corev1.PersistentVolume) bool { return pv.Name == name }) {
			return nil, fmt.Errorf("there is no PV %s: kubectl get pv lists them", name)
		}
	}
	if len(candidates) == 0 {
		return nil, fmt.Errorf("no PV's claimRef names a PVC of %s in namespace %s: find the volumes with kubectl get pv, and run %s",
			a.name, a.namespace, a.usage())
	}
	return candidates, nil
}

func (a *adoption) retain(ctx context.Context, pv *corev1.PersistentVolume) error {
	if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
		return nil
	}
	patch := client.RawPatch(types.MergePatchType, []byte(`{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`))
	if err := a.Patch(ctx, pv, patch); err != nil {
		return fmt.Errorf("set the reclaim policy of PV %s to Retain: %w", pv.Name, err)
	}
	fmt.Fprintf(a.progress, "PV %s now has the reclaim policy Retain\n", pv.Name)
	return nil
}

func (a *adoption) labelledClaims(ctx context.Context) ([]string, error) {
	var list corev1.PersistentVolumeClaimList
	if err := a.List(ctx, &list, client.InNamespace(a.namespace), client.MatchingLabels{v1alpha1.LabelQuorum: a.name}); err != nil {
		return nil, fmt.Errorf("list PVCs: %w", err)
	}
	var names []string
	for _, pvc := range list.Items {
		names = append(names, pvc.Name)
	}
	return names, nil
}

// pausedQuorum returns the MetadataQuorum if it is paused and has no cluster yet, and no other PVC holds a candidate.
// Otherwise its error lists the steps that lead there.
func (a *adoption) pausedQuorum(ctx context.Context, candidates []corev1.PersistentVolume) (*v1alpha1.MetadataQuorum, error) {
	mq := &v1alpha1.MetadataQuorum{}
	err := a.Get(ctx, client.ObjectKey{Namespace: a.namespace, Name: a.name}, mq)
	exists := !apierrors.IsNotFound(err)
	if exists && err != nil {
		return nil, fmt.Errorf("get MetadataQuorum %s: %w", a.name, err)
	}
	claims, err := a.claimsInTheWay(ctx, candidates)
	if err != nil {
		return nil, err
	}
	hasCluster := mq.Status.ClusterID != "" || meta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionBootstrapped)
	var steps []string
	if hasCluster {
		steps = append(steps, shellquote.Command("stop the current quorum with kubectl delete mq -n %s %s --cascade=foreground", a.namespace, a.name))
	}
	if len(claims) > 0 {
		steps = append(steps, shellquote.Command("free the volumes with kubectl delete pvc -n %s %s --ignore-not-found", a.namespace, claims))
	}
	if hasCluster || !*v1alpha1.Resolve(&mq.Spec).Paused {
		steps = append(steps, "apply the manifest with spec.paused: true")
	}
	if len(steps) > 0 {
		return nil, fmt.Errorf("%s is not ready to adopt volumes. Its PVs have the reclaim policy Retain, so their data stays. First %s; "+
			"then run this command again", a.name, strings.Join(steps, "; then "))
	}
	// The operator chooses the image, and reports it in the status.
	err = a.poll(ctx, time.Minute, func() (string, error) {
		if mq.Status.ObservedGeneration == mq.Generation {
			return "", nil
		}
		return "the operator to see that " + a.name + " is paused", a.Get(ctx, client.ObjectKeyFromObject(mq), mq)
	})
	return mq, err
}

// claimsInTheWay returns the quorum's PVCs, and others that are bound to a candidate. It leaves out those of an interrupted run.
func (a *adoption) claimsInTheWay(ctx context.Context, candidates []corev1.PersistentVolume) ([]string, error) {
	names, err := a.labelledClaims(ctx)
	if err != nil {
		return nil, err
	}
	for _, pv := range candidates {
		ref := pv.Spec.ClaimRef
		if ref == nil {
			continue
		}
		var pvc corev1.PersistentVolumeClaim
		err := a.Get(ctx, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name}, &pvc)
		switch {
		case client.IgnoreNotFound(err) != nil:
			return nil, fmt.Errorf("get PVC %s of PV %s: %w", ref.Name, pv.Name, err)
		case err != nil, pvc.Spec.VolumeName != pv.Name: // the PV is released
		case pvc.Namespace != a.namespace:
			return nil, fmt.Errorf("PV %s is in use by PVC %s in namespace %s: name only volumes that are free", pv.Name, pvc.Name, pvc.Namespace)
		case pvc.Name != resources.AdoptedClaimName(a.name, pv.Name) && !slices.Contains(names, pvc.Name):
			names = append(names, pvc.Name)
		}
	}
	return names, nil
}

// adopt chooses the volumes, and turns their PVCs into the voters'.
func (a *adoption) adopt(ctx context.Context, mq *v1alpha1.MetadataQuorum, candidates []corev1.PersistentVolume, volumes []*volume) error {
	h, err := a.choose(&mq.Spec, volumes)
	if err != nil {
		return err
	}
	if _, err := a.pausedQuorum(ctx, candidates); err != nil { // a GitOps tool may have resumed it meanwhile
		return err
	}
	var voters []plan.InitialVoter
	for _, key := range h.newest.Voters {
		// A voter without a volume gets the name of a PVC that does not exist, so the operator replaces its disk.
		volumeName := key.String()
		if v := h.volumeOf(key); v != nil {
			volumeName = v.Name
		}
		voters = append(voters, plan.InitialVoter{NodeID: key.NodeID, DirectoryID: key.DirectoryID, Claim: resources.AdoptedClaimName(a.name, volumeName)})
	}
	for i, key := range h.newest.Voters {
		v := h.volumeOf(key)
		if v == nil {
			continue
		}
		var pvc corev1.PersistentVolumeClaim
		if err := a.Get(ctx, client.ObjectKey{Namespace: a.namespace, Name: voters[i].Claim}, &pvc); err != nil {
			return fmt.Errorf("get the PVC of PV %s: %w", v.Name, err)
		}
		patch := client.MergeFrom(pvc.DeepCopy())
		resources.MarkAdopted(mq, &pvc, v.ClusterID, voters[i], voters)
		if err := a.Patch(ctx, &pvc, patch); err != nil {
			return fmt.Errorf("label PVC %s: %w", pvc.Name, err)
		}
		v.Adopted = true
	}
	return nil
}

// print shows what the volumes hold and, unless the adoption has failed, the next step.
func (a *adoption) print(volumes []*volume, failure error) error {
	if len(volumes) == 0 {
		return nil
	}
	if a.asJSON() {
		return remote.PrintJSON(a.out, volumes)
	}
	t := tabwriter.NewWriter(a.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "PV\tCLUSTER\tNODE ID\tDIRECTORY ID\tEPOCH\tOFFSET\tADOPTED\tNOTE")
	for _, v := range volumes {
		if v.ClusterID == "" {
			fmt.Fprintf(t, "%s\t-\t-\t-\t-\t-\tno\t%s\n", v.Name, printable(v.Note))
			continue
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%d\t%d\t%s\t%s\n", v.Name, printable(v.ClusterID), v.NodeID, v.DirectoryID, v.Epoch, v.Offset, yesNo(v.Adopted),
			printable(v.Note))
	}
	if err := t.Flush(); err != nil || failure != nil {
		return err
	}
	_, err := fmt.Fprintf(a.out, "\nTo start %s on the adopted volumes, apply its manifest without spec.paused.\n", a.name)
	return err
}

// command returns this command with other arguments.
func (a *adoption) command(args ...string) string {
	return shellquote.Command("kubectl quorum adopt -n %s %s %s", a.namespace, a.name, args)
}

// usage returns this command with a placeholder for the volumes.
func (a *adoption) usage() string { return a.command() + "PV…" }
