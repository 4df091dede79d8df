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
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/cli/remote"
)

// adoption is one run of `kubectl quorum adopt`. adopt_survey.go finds the volumes and what is in their way, adopt_read.go reads
// them, and adopt_choose.go chooses among them.
type adoption struct {
	*cluster
	name            string
	withoutMajority bool
	dryRun          bool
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

The command first shows what the free candidates hold. For that it sets their reclaim policy to Retain, and reads each in a Pod
that mounts it read-only. It then creates PVCs for the volumes of the newest voter set, and leaves the others as they are. It
refuses if it finds no majority of those voters, or more than one history. If another quorum runs under the name, it sets Retain on
that quorum's PVs too, and prints the commands that stop it. After an interruption, run it again.

The candidates are the PVs that you name, or else those whose claimRef names a PVC of this quorum.`,
		Example: `  kubectl quorum adopt orders --dry-run
  kubectl quorum adopt orders
  kubectl quorum adopt orders pv-a pv-b pv-c`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("no quorum is named: expected the name of its MetadataQuorum")
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&a.withoutMajority, "without-majority", false, "also adopt a minority of the voters, so that a QuorumRecovery can use it")
	cmd.Flags().BoolVar(&a.dryRun, "dry-run", false, "only show what the free volumes hold; this still runs the Pods that read them, and sets Retain")
	cmd.Flags().DurationVar(&a.timeout, "timeout", 5*time.Minute, "how long to wait for the Pod that reads a volume to start")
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
	s, err := a.survey(ctx, named)
	if err != nil {
		return err
	}
	if err := a.worthReading(s); err != nil {
		return err
	}
	if err := a.retainAll(ctx, s.free); err != nil {
		return err
	}
	if err := a.awaitOperator(ctx, s); err != nil {
		return err
	}
	volumes, err := a.readAll(ctx, s)
	if err != nil {
		return err
	}
	switch {
	case a.dryRun:
	case s.blocked():
		err = a.makeWay(ctx, s, volumes)
	default:
		err = a.adopt(ctx, s, volumes)
	}
	return errors.Join(err, a.print(s, volumes, err))
}

// awaitOperator waits until the status has the image that the operator chooses. It refuses a quorum that is about to be created.
func (a *adoption) awaitOperator(ctx context.Context, s *survey) error {
	if !s.hasCluster() && !s.paused() {
		return fmt.Errorf("%s is not ready to adopt volumes. First apply the manifest with spec.paused: true; then run this command again", a.name)
	}
	return a.poll(ctx, time.Minute, func() (string, error) {
		if s.hasCluster() || s.mq.Status.ObservedGeneration == s.mq.Generation {
			return "", nil
		}
		return "the operator to see that " + a.name + " is paused", a.Get(ctx, client.ObjectKeyFromObject(s.mq), s.mq)
	})
}

// makeWay returns an error with the steps that remove the current quorum and its PVCs, unless the volumes do not justify that.
func (a *adoption) makeWay(ctx context.Context, s *survey, volumes []*volume) error {
	if len(s.named) == 0 && s.intact() && !slices.ContainsFunc(volumes, s.mayHoldOtherCluster) {
		return a.nothingToAdopt(s, "the free volumes hold no records of another cluster")
	}
	if err := a.retainAll(ctx, s.related); err != nil { // the advice below deletes their PVCs
		return err
	}
	next := "this command again"
	if s.intact() { // only the free volumes can replace it, so check them first
		candidates := slices.Clone(volumes)
		if len(s.named) == 0 {
			candidates = slices.DeleteFunc(candidates, func(v *volume) bool { return !s.mayHoldOtherCluster(v) })
		}
		if _, err := a.choose(&s.mq.Spec, candidates); err != nil {
			return err
		}
		args := names(candidates)
		if a.withoutMajority {
			args = append(args, "--without-majority")
		}
		next = a.command(args...)
	}
	return a.inTheWay(s, next)
}

// inTheWay returns an error with the steps that free the name and the volumes. next is what to run afterwards.
func (a *adoption) inTheWay(s *survey, next string) error {
	situation := a.name + " is not ready to adopt volumes"
	if s.intact() {
		situation = fmt.Sprintf("%s runs cluster %s. An adoption replaces that cluster and its records", a.name, s.mq.Status.ClusterID)
	}
	var steps []string
	if s.hasCluster() {
		steps = append(steps, "stop the current quorum with "+plan.DeleteQuorumCommands(a.namespace, a.name))
	}
	if len(s.claims) > 0 {
		steps = append(steps, "free the volumes with "+shellquote.Command("kubectl delete pvc -n %s %s --ignore-not-found", a.namespace, s.claims))
	}
	if s.hasCluster() || !s.paused() {
		steps = append(steps, "apply the manifest with spec.paused: true")
	}
	return fmt.Errorf("%s. Its PVs have the reclaim policy Retain, so their data stays. To go on, first %s; then run %s",
		situation, strings.Join(steps, "; then "), next)
}

func (a *adoption) retainAll(ctx context.Context, pvs []corev1.PersistentVolume) error {
	for _, pv := range pvs {
		if err := a.retain(ctx, pv.Name); err != nil {
			return err
		}
	}
	return nil
}

// retain sets the reclaim policy of a PV. It reads the PV first, because a tool that manages it may have reset the policy.
func (a *adoption) retain(ctx context.Context, name string) error {
	var pv corev1.PersistentVolume
	if err := a.Get(ctx, client.ObjectKey{Name: name}, &pv); err != nil {
		return fmt.Errorf("get PV %s: %w", name, err)
	}
	if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
		return nil
	}
	patch := client.RawPatch(types.MergePatchType, []byte(`{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`))
	if err := a.Patch(ctx, &pv, patch); err != nil {
		return fmt.Errorf("set the reclaim policy of PV %s to Retain: %w", name, err)
	}
	fmt.Fprintf(a.progress, "PV %s now has the reclaim policy Retain\n", name)
	return nil
}

// adopt chooses the volumes, and gives them to the voters. It creates all PVCs before it marks the first. After an
// interruption, an unmarked one then keeps the operator from starting the quorum.
func (a *adoption) adopt(ctx context.Context, s *survey, volumes []*volume) error {
	h, err := a.choose(&s.mq.Spec, volumes)
	if err != nil {
		return err
	}
	for _, pv := range s.free {
		if !slices.Contains(names(h.voters), pv.Name) {
			continue
		}
		if err := a.bind(ctx, s.mq, &pv); err != nil {
			return err
		}
	}
	now, err := a.survey(ctx, s.named)
	if err != nil {
		return err
	}
	if now.blocked() || !now.paused() {
		return errors.New("the quorum was resumed or changed meanwhile, perhaps by a GitOps tool: run this command again")
	}
	return a.mark(ctx, s.mq, h)
}

// mark turns the PVCs of a history's volumes into the voters'.
func (a *adoption) mark(ctx context.Context, mq *v1alpha1.MetadataQuorum, h history) error {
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
func (a *adoption) print(s *survey, volumes []*volume, failure error) error {
	if a.dryRun {
		for _, pv := range s.held {
			volumes = append(volumes, &volume{Name: pv.Name, Unread: true, Note: "in use by PVC " + pv.Spec.ClaimRef.Name})
		}
	}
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
			fmt.Fprintf(t, "%s\t-\t-\t-\t-\t-\tno\t%s\n", v.Name, withoutControls(v.Note))
			continue
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%d\t%d\t%s\t%s\n", v.Name, withoutControls(v.ClusterID), v.NodeID, v.DirectoryID, v.Epoch, v.Offset, yesNo(v.Adopted),
			withoutControls(v.Note))
	}
	if err := t.Flush(); err != nil || failure != nil {
		return err
	}
	next := fmt.Sprintf("To start %s on the adopted volumes, apply its manifest without spec.paused.", a.name)
	if a.dryRun {
		next = "Nothing was adopted. To go on, run this command without --dry-run."
	}
	_, err := fmt.Fprintf(a.out, "\n%s\n", next)
	return err
}

// command returns this command with other arguments.
func (a *adoption) command(args ...string) string {
	return shellquote.Command("kubectl quorum adopt -n %s %s %s", a.namespace, a.name, args)
}

// usage returns this command with a placeholder for the volumes.
func (a *adoption) usage() string { return a.command() + "PV…" }
