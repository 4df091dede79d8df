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
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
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
	next, err := d.makeWayForAdoption(ctx)
	if err != nil {
		return "", err
	}
	if err := d.kubectl(ctx, next...); err != nil {
		return "", err
	}
	return d.resumeOn(ctx, pvs)
}

// adoptAfterEmptyQuorum applies the manifest first, as a GitOps tool would.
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
	empty, err := d.settled(ctx, 5*time.Minute)
	if err != nil {
		return "", err
	}
	warning := apimeta.FindStatusCondition(empty.Status.Conditions, v1alpha1.ConditionEarlierVolumesFound)
	if warning == nil || !strings.Contains(warning.Message, "kubectl quorum adopt -n "+d.namespace+" "+d.name) {
		return "", fmt.Errorf("want a condition that names the command, got %v", warning)
	}
	if out, err := d.adopt(ctx, "--dry-run"); err != nil || !strings.Contains(out, old.Status.ClusterID) {
		return "", errors.Join(fmt.Errorf("want a dry run that shows cluster %s", old.Status.ClusterID), err)
	}
	next, err := d.makeWayForAdoption(ctx)
	if err != nil {
		return "", err
	}
	if err := d.kubectl(ctx, next...); err != nil {
		return "", err
	}
	return d.resumeOn(ctx, pvs)
}

// adoptNothing runs the plugin on a quorum that has no other volumes.
func (d *demo) adoptNothing(ctx context.Context) (string, error) {
	out, refusal := d.adopt(ctx)
	said := fmt.Sprint(out, refusal)
	if !strings.Contains(said, "nothing to adopt") || strings.Contains(said, "kubectl delete") || strings.Contains(said, "Retain") {
		return "", fmt.Errorf("want a refusal that advises and changes nothing, got: %s", said)
	}
	return "there is nothing to adopt", nil
}

func (d *demo) adopt(ctx context.Context, flags ...string) (string, error) {
	return d.kubectlOutput(ctx, append([]string{"quorum", "adopt", "-n", d.namespace, d.name}, flags...)...)
}

// makeWayForAdoption runs the plugin beside another quorum of the same name, and does what its refusal says. It returns the
// arguments of kubectl for the last step.
func (d *demo) makeWayForAdoption(ctx context.Context) ([]string, error) {
	_, refusal := d.adopt(ctx)
	commands := regexp.MustCompile(`kubectl (delete [^;]+)`).FindAllStringSubmatch(fmt.Sprint(refusal), -1)
	if len(commands) == 0 {
		return nil, errors.Join(errors.New("want a refusal that names the next commands"), refusal)
	}
	for _, command := range commands {
		if err := d.kubectl(ctx, strings.Fields(command[1])...); err != nil {
			return nil, err
		}
	}
	next := []string{"quorum", "adopt", "-n", d.namespace, d.name}
	if last := regexp.MustCompile(`then run kubectl ([^;\n]+)`).FindStringSubmatch(refusal.Error()); last != nil {
		next = strings.Fields(last[1])
	}
	return next, d.applyQuorum(ctx, paused)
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
