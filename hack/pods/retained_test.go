//go:build e2e

package pods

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

func (s *suite) setPolicy(ctx context.Context, policy corev1.PersistentVolumeReclaimPolicy, pvs []string) error {
	return s.patchVolumes(ctx, pvs, fmt.Sprintf(`{"spec":{"persistentVolumeReclaimPolicy":%q}}`, policy))
}

func (s *suite) patchVolumes(ctx context.Context, pvs []string, patch string) error {
	return s.Kubectl(ctx, slices.Concat([]string{"patch", "pv"}, pvs, []string{"-p", patch})...)
}

// removeRetainedVolumes lets Kubernetes delete the PVs that an earlier run has left.
func (s *suite) removeRetainedVolumes(ctx context.Context) error {
	var list corev1.PersistentVolumeList
	if err := s.Kube.List(ctx, &list); err != nil {
		return err
	}
	var errs []error
	for _, pv := range list.Items {
		if ref := pv.Spec.ClaimRef; ref != nil && ref.Namespace == s.Namespace {
			errs = append(errs, s.setPolicy(ctx, corev1.PersistentVolumeReclaimDelete, []string{pv.Name}))
		}
	}
	return errors.Join(errs...)
}

// retainVolumes sets the policy Retain on the quorum's PVs, and returns their names.
func (s *suite) retainVolumes(ctx context.Context) ([]string, error) {
	bound, err := s.boundVolumes(ctx)
	if err != nil {
		return nil, err
	}
	pvs := slices.Sorted(maps.Keys(bound))
	return pvs, s.setPolicy(ctx, corev1.PersistentVolumeReclaimRetain, pvs)
}

// loseNamespace deletes the namespace with all PVCs, ConfigMaps and Secrets, and returns the names of the retained PVs.
func (s *suite) loseNamespace(ctx context.Context) ([]string, error) {
	pvs, err := s.retainVolumes(ctx)
	if err != nil {
		return nil, err
	}
	return pvs, s.deleteNamespace(ctx)
}

// replaceVoter deletes a voter's PVC under load. Its PV stays, with an old log and a directory ID that no longer votes.
func (s *suite) replaceVoter(ctx context.Context) (string, error) {
	connection, err := s.Login(ctx)
	if err != nil {
		return "", err
	}
	if err := s.StartLoad(ctx, connection); err != nil {
		return "", err
	}
	defer s.Load.Close()
	if _, err := s.retainVolumes(ctx); err != nil {
		return "", err
	}
	mq, err := s.Whole(ctx)
	if err != nil {
		return "", err
	}
	claim := mq.Status.Members[0].Claim
	if err := s.Kubectl(ctx, "delete", "pvc", "-n", s.Namespace, claim, "--timeout=300s"); err != nil {
		return "", err
	}
	if _, err := s.Whole(ctx); err != nil {
		return "", err
	}
	if err := s.Load.Finish(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("PVC %s is replaced; %d appends are acknowledged", claim, s.Load.Count()), nil
}

// adoptReleased follows the manual's procedure.
func (s *suite) adoptReleased(ctx context.Context) (string, error) {
	pvs, err := s.loseNamespace(ctx)
	if err != nil {
		return "", err
	}
	if err := s.applyQuorum(ctx, paused); err != nil {
		return "", err
	}
	out, err := s.adopt(ctx)
	if err != nil {
		return "", err
	}
	if n := strings.Count(out, "not in the newest voter set"); n != 1 {
		return "", fmt.Errorf("%d PVs were left out, want the replaced voter's", n)
	}
	return s.resumeOn(ctx, pvs)
}

// bindOldVolumes lets a new quorum bind the PVs, with the policy Delete, and edits its spec. It then follows the messages.
func (s *suite) bindOldVolumes(ctx context.Context) (string, error) {
	old, err := s.Quorum(ctx)
	if err != nil {
		return "", err
	}
	pvs, err := s.loseNamespace(ctx)
	if err != nil {
		return "", err
	}
	if err := s.patchVolumes(ctx, pvs, `{"spec":{"claimRef":null}}`); err != nil {
		return "", err
	}
	if err := errors.Join(s.deleteClaimedVolumes(ctx), s.applyQuorum(ctx)); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "belongs to cluster "+old.Status.ClusterID); err != nil {
		return "", err
	}
	if err := s.Wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
		bound, err := s.boundVolumes(ctx)
		if len(bound) < len(pvs) {
			return "all PVs to be bound", err
		}
		return "", err
	}); err != nil {
		return "", err
	}
	if err := errors.Join(s.setPolicy(ctx, corev1.PersistentVolumeReclaimDelete, pvs), s.applyQuorum(ctx, "storage: {size: 2Gi}")); err != nil {
		return "", err
	}
	if err := s.keepsVolumes(ctx, len(pvs)); err != nil {
		return "", err
	}
	for _, text := range []string{"keeps its size 1Gi instead of 2Gi", "may hold data", "kubectl quorum adopt -n " + s.Namespace + " " + s.Name} {
		if err := s.awaitMessage(ctx, text); err != nil {
			return "", err
		}
	}
	next, err := s.makeWayForAdoption(ctx)
	if err != nil {
		return "", err
	}
	if err := s.Kubectl(ctx, next...); err != nil {
		return "", err
	}
	return s.resumeOn(ctx, pvs)
}

// deleteClaimedVolumes deletes the PVs that still name the namespace, such as that of a replaced voter.
// They would stall a new quorum.
func (s *suite) deleteClaimedVolumes(ctx context.Context) error {
	names, err := s.KubectlOutput(ctx, "get", "pv", "-o", `jsonpath={.items[?(@.spec.claimRef.namespace=="`+s.Namespace+`")].metadata.name}`)
	if err != nil {
		return err
	}
	return s.Kubectl(ctx, append([]string{"delete", "pv"}, strings.Fields(names)...)...)
}

// adoptAfterStall applies the manifest first, as a GitOps tool would, and follows the advice of the stall.
func (s *suite) adoptAfterStall(ctx context.Context) (string, error) {
	old, err := s.Quorum(ctx)
	if err != nil {
		return "", err
	}
	pvs, err := s.loseNamespace(ctx)
	if err != nil {
		return "", err
	}
	if err := s.applyQuorum(ctx); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "set spec.paused: true and run: kubectl quorum adopt -n "+s.Namespace+" "+s.Name); err != nil {
		return "", err
	}
	if err := s.applyQuorum(ctx, paused); err != nil {
		return "", err
	}
	if out, err := s.adopt(ctx, "--dry-run"); err != nil || !strings.Contains(out, old.Status.ClusterID) {
		return "", errors.Join(fmt.Errorf("want a dry run that shows cluster %s", old.Status.ClusterID), err)
	}
	if _, err := s.adopt(ctx); err != nil {
		return "", err
	}
	return s.resumeOn(ctx, pvs)
}

// adoptNothing runs the plugin on a quorum that has no other volumes.
func (s *suite) adoptNothing(ctx context.Context) (string, error) {
	out, refusal := s.adopt(ctx)
	said := fmt.Sprint(out, refusal)
	if !strings.Contains(said, "nothing to adopt") || strings.Contains(said, "kubectl delete") || strings.Contains(said, "Retain") {
		return "", fmt.Errorf("want a refusal that advises and changes nothing, got: %s", said)
	}
	return "there is nothing to adopt", nil
}

func (s *suite) adopt(ctx context.Context, flags ...string) (string, error) {
	return s.KubectlOutput(ctx, append([]string{"quorum", "adopt", "-n", s.Namespace, s.Name}, flags...)...)
}

// makeWayForAdoption runs the plugin beside another quorum of the same name, and does what its refusal says. It returns the
// arguments of kubectl for the last step.
func (s *suite) makeWayForAdoption(ctx context.Context) ([]string, error) {
	_, refusal := s.adopt(ctx)
	commands := regexp.MustCompile(`kubectl ((?:delete|wait) [^;&]+)`).FindAllStringSubmatch(fmt.Sprint(refusal), -1)
	if len(commands) == 0 {
		return nil, errors.Join(errors.New("want a refusal that names the next commands"), refusal)
	}
	for _, command := range commands {
		if err := s.Kubectl(ctx, strings.Fields(command[1])...); err != nil {
			return nil, err
		}
	}
	next := []string{"quorum", "adopt", "-n", s.Namespace, s.Name}
	if last := regexp.MustCompile(`then run kubectl ([^;\n]+)`).FindStringSubmatch(refusal.Error()); last != nil {
		next = strings.Fields(last[1])
	}
	return next, s.applyQuorum(ctx, paused)
}

// resumeOn starts the quorum, and checks that it runs on exactly these PVs, has every acknowledged record, and accepts writes.
func (s *suite) resumeOn(ctx context.Context, pvs []string) (string, error) {
	if err := s.applyQuorum(ctx); err != nil {
		return "", err
	}
	if _, err := s.Settled(ctx, 5*time.Minute); err != nil {
		return "", err
	}
	bound, err := s.boundVolumes(ctx)
	if now := slices.Sorted(maps.Keys(bound)); err != nil || !slices.Equal(now, pvs) {
		return "", errors.Join(err, fmt.Errorf("the quorum runs on %v, want %v", now, pvs))
	}
	s.Verdict, err = s.checkRecovered(ctx, "adoption")
	return "back on its three PVs: " + s.Verdict.String(), err
}
