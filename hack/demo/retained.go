package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// These steps bring one quorum back from its PVs three times. Its client writes only during the first.

const paused = "paused: true"

func (d *demo) setPolicy(ctx context.Context, policy corev1.PersistentVolumeReclaimPolicy, pvs []string) error {
	return d.patchVolumes(ctx, pvs, fmt.Sprintf(`{"spec":{"persistentVolumeReclaimPolicy":%q}}`, policy))
}

func (d *demo) patchVolumes(ctx context.Context, pvs []string, patch string) error {
	return d.kubectl(ctx, slices.Concat([]string{"patch", "pv"}, pvs, []string{"-p", patch})...)
}

// removeRetainedVolumes lets Kubernetes delete the PVs that an earlier run has left.
func (d *demo) removeRetainedVolumes(ctx context.Context) error {
	var list corev1.PersistentVolumeList
	if err := d.kube.List(ctx, &list); err != nil {
		return err
	}
	var errs []error
	for _, pv := range list.Items {
		if ref := pv.Spec.ClaimRef; ref != nil && ref.Namespace == d.namespace {
			errs = append(errs, d.setPolicy(ctx, corev1.PersistentVolumeReclaimDelete, []string{pv.Name}))
		}
	}
	return errors.Join(errs...)
}

// retainVolumes sets the policy Retain on the quorum's PVs, and returns their names.
func (d *demo) retainVolumes(ctx context.Context) ([]string, error) {
	bound, err := d.boundVolumes(ctx)
	if err != nil {
		return nil, err
	}
	pvs := slices.Sorted(maps.Keys(bound))
	return pvs, d.setPolicy(ctx, corev1.PersistentVolumeReclaimRetain, pvs)
}

// loseNamespace deletes the namespace with all PVCs, ConfigMaps and Secrets, and returns the names of the retained PVs.
func (d *demo) loseNamespace(ctx context.Context) ([]string, error) {
	pvs, err := d.retainVolumes(ctx)
	if err != nil {
		return nil, err
	}
	return pvs, d.deleteNamespace(ctx)
}

// replaceVoter deletes a voter's PVC under load. Its PV stays, with an old log and a directory ID that no longer votes.
func (d *demo) replaceVoter(ctx context.Context) (string, error) {
	connection, err := d.login(ctx)
	if err != nil {
		return "", err
	}
	if err := d.startLoad(ctx, connection); err != nil {
		return "", err
	}
	defer d.load.Close()
	if _, err := d.retainVolumes(ctx); err != nil {
		return "", err
	}
	mq, err := d.whole(ctx)
	if err != nil {
		return "", err
	}
	claim := mq.Status.Members[0].Claim
	if err := d.kubectl(ctx, "delete", "pvc", "-n", d.namespace, claim, "--timeout=300s"); err != nil {
		return "", err
	}
	if _, err := d.whole(ctx); err != nil {
		return "", err
	}
	if err := d.load.Finish(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("PVC %s is replaced; %d appends are acknowledged", claim, d.load.Count()), nil
}

// adoptReleased follows the manual's procedure.
func (d *demo) adoptReleased(ctx context.Context) (string, error) {
	pvs, err := d.loseNamespace(ctx)
	if err != nil {
		return "", err
	}
	if err := d.applyQuorum(ctx, paused); err != nil {
		return "", err
	}
	out, err := d.adopt(ctx)
	if err != nil {
		return "", err
	}
	if n := strings.Count(out, "not in the newest voter set"); n != 1 {
		return "", fmt.Errorf("%d PVs were left out, want the replaced voter's", n)
	}
	return d.resumeOn(ctx, pvs)
}

// bindOldVolumes lets a new quorum bind the PVs, with the policy Delete, and edits its spec. It then follows the messages.
func (d *demo) bindOldVolumes(ctx context.Context) (string, error) {
	old, err := d.quorum(ctx)
	if err != nil {
		return "", err
	}
	pvs, err := d.loseNamespace(ctx)
	if err != nil {
		return "", err
	}
	if err := errors.Join(d.patchVolumes(ctx, pvs, `{"spec":{"claimRef":null}}`), d.applyQuorum(ctx)); err != nil {
		return "", err
	}
	if err := d.awaitMessage(ctx, "belongs to cluster "+old.Status.ClusterID); err != nil {
		return "", err
	}
	if err := d.wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
		bound, err := d.boundVolumes(ctx)
		if len(bound) < len(pvs) {
			return "all PVs to be bound", err
		}
		return "", err
	}); err != nil {
		return "", err
	}
	if err := errors.Join(d.setPolicy(ctx, corev1.PersistentVolumeReclaimDelete, pvs), d.applyQuorum(ctx, "storage: {size: 2Gi}")); err != nil {
		return "", err
	}
	if err := d.keepsVolumes(ctx, len(pvs)); err != nil {
		return "", err
	}
	for _, text := range []string{"keeps its size 1Gi instead of 2Gi", "may hold data", "kubectl quorum adopt -n " + d.namespace + " " + d.name} {
		if err := d.awaitMessage(ctx, text); err != nil {
			return "", err
		}
	}
	if err := d.makeWayForAdoption(ctx); err != nil {
		return "", err
	}
	if _, err := d.adopt(ctx); err != nil {
		return "", err
	}
	return d.resumeOn(ctx, pvs)
}

// adoptAfterEmptyQuorum applies the manifest first, as a GitOps tool would. The PVs then hold two histories.
func (d *demo) adoptAfterEmptyQuorum(ctx context.Context) (string, error) {
	old, err := d.quorum(ctx)
	if err != nil {
		return "", err
	}
	pvs, err := d.loseNamespace(ctx)
	if err != nil {
		return "", err
	}
	if err := d.applyQuorum(ctx); err != nil {
		return "", err
	}
	if _, err := d.settled(ctx, 5*time.Minute); err != nil {
		return "", err
	}
	if err := d.makeWayForAdoption(ctx); err != nil {
		return "", err
	}
	_, refusal := d.adopt(ctx)
	choice := regexp.MustCompile(`for cluster ` + old.Status.ClusterID + ` up to offset \d+, run kubectl ([^;\n]+)`).FindStringSubmatch(fmt.Sprint(refusal))
	if choice == nil {
		return "", errors.Join(errors.New("want a refusal that names the command for the old cluster"), refusal)
	}
	if err := d.kubectl(ctx, strings.Fields(choice[1])...); err != nil {
		return "", err
	}
	return d.resumeOn(ctx, pvs)
}

func (d *demo) adopt(ctx context.Context) (string, error) {
	return d.kubectlOutput(ctx, "quorum", "adopt", "-n", d.namespace, d.name)
}

// makeWayForAdoption runs the plugin beside another quorum of the same name, and does what its refusal says.
func (d *demo) makeWayForAdoption(ctx context.Context) error {
	_, refusal := d.adopt(ctx)
	commands := regexp.MustCompile(`kubectl (delete [^;]+)`).FindAllStringSubmatch(fmt.Sprint(refusal), -1)
	if len(commands) == 0 {
		return errors.Join(errors.New("want a refusal that names the next commands"), refusal)
	}
	for _, command := range commands {
		if err := d.kubectl(ctx, strings.Fields(command[1])...); err != nil {
			return err
		}
	}
	return d.applyQuorum(ctx, paused)
}

// resumeOn starts the quorum, and checks that it runs on exactly these PVs, has every acknowledged record, and accepts writes.
func (d *demo) resumeOn(ctx context.Context, pvs []string) (string, error) {
	if err := d.applyQuorum(ctx); err != nil {
		return "", err
	}
	if _, err := d.settled(ctx, 5*time.Minute); err != nil {
		return "", err
	}
	bound, err := d.boundVolumes(ctx)
	if now := slices.Sorted(maps.Keys(bound)); err != nil || !slices.Equal(now, pvs) {
		return "", errors.Join(err, fmt.Errorf("the quorum runs on %v, want %v", now, pvs))
	}
	d.verdict, err = d.checkRecovered(ctx, "adoption")
	return "back on its three PVs: " + d.verdict.String(), err
}
