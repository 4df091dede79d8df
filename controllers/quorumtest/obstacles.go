package quorumtest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/podrunner"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// obstacleGrace is how long an obstacle must last to fail a test. The controller under test may be
// about to remove it, and the operator repeats a rejected request only after five seconds.
const obstacleGrace = 10 * time.Second

// fieldOfStall has the reasons of the condition Stalled that a manifest can cause.
var fieldOfStall = map[string]string{
	v1alpha1.ReasonInvalidSpec:     "spec",
	v1alpha1.ReasonRefused:         "spec",
	v1alpha1.ReasonFormatFailed:    "spec",
	v1alpha1.ReasonNameConflict:    "metadata.name",
	v1alpha1.ReasonInvalidTemplate: "podTemplate",
	v1alpha1.ReasonInvalidConfig:   "spec.config",
	v1alpha1.ReasonInvalidSecret:   "spec.security",
	v1alpha1.ReasonExternalPending: "spec.external",
	v1alpha1.ReasonRestoreFailed:   "spec.restore",
	v1alpha1.ReasonRestoreExpired:  "spec.restore",
}

// obstacle names the field that keeps a quorum from becoming ready, or returns "" if waiting may help.
func (c *Cluster) obstacle(ctx context.Context, mq *v1alpha1.MetadataQuorum) string {
	if mq.DeletionTimestamp != nil || mq.Status.ObservedGeneration != mq.Generation || ready(mq) {
		return ""
	}

	var certificate string
	if s := mq.Spec.Security; s != nil && s.ModeOrDefault() != v1alpha1.ModePlain {
		certificate = c.missing(ctx, mq, "spec.security.serverCertificateSecretName", "Secret", s.ServerCertificateSecretName)
	}
	return cmp.Or(c.restoreObstacle(ctx, mq), certificate, c.podObstacle(ctx, mq), conditionObstacle(mq))
}

func conditionObstacle(mq *v1alpha1.MetadataQuorum) string {
	stalled := meta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled)
	if stalled != nil && fieldOfStall[stalled.Reason] != "" {
		return fmt.Sprintf("%s (%s): %s", fieldOfStall[stalled.Reason], stalled.Reason, stalled.Message)
	}

	unready := meta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionReady)
	usesGateway := mq.Spec.External != nil && mq.Spec.External.Type == v1alpha1.ExternalGateway
	switch {
	case unready == nil:
	case unready.Reason == v1alpha1.ReasonPaused:
		return "spec.paused: the operator changes nothing; remove the field"
	case unready.Reason == v1alpha1.ReasonExternalPending && usesGateway:
		return "spec.external.gateway: no Gateway controller runs, so use the type LoadBalancer: " + unready.Message
	}
	return ""
}

// restoreObstacle checks the locations that a new quorum must read before it starts.
func (c *Cluster) restoreObstacle(ctx context.Context, mq *v1alpha1.MetadataQuorum) string {
	restore, backup := mq.Spec.Restore, mq.Spec.Backup
	switch {
	case meta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionBootstrapped), restore == nil && backup == nil:
		return ""
	case restore == nil: // the operator checks that it holds no backup
		return c.locationObstacle(ctx, mq, "spec.backup", &backup.BackupLocation)
	}

	var ofSource, ofBackup string
	if restore.From != nil {
		ofSource = c.locationObstacle(ctx, mq, "spec.restore.from", restore.From)
	}
	switch listed := resources.OwnLocation(mq); {
	case listed != nil:
		ofBackup = c.locationObstacle(ctx, mq, "spec.backup", listed)
	case restore.From == nil && backup != nil:
		ofBackup = c.locationObstacle(ctx, mq, "spec.backup", &backup.BackupLocation)
	}
	return cmp.Or(ofSource, ofBackup)
}

func (c *Cluster) locationObstacle(ctx context.Context, mq *v1alpha1.MetadataQuorum, field string, l *v1alpha1.BackupLocation) string {
	if l.ClaimName == nil && !mayBeLocal(mq, l.Endpoint) {
		return fmt.Sprintf("%[1]s.url: a new quorum must read this bucket, but Pods reach only this machine; "+
			"remove spec.backup and spec.restore, or set %[1]s.endpoint to an S3 server at 127.0.0.1", field)
	}
	return cmp.Or(
		c.missing(ctx, mq, field+".claimName", "PersistentVolumeClaim", l.ClaimName),
		c.missing(ctx, mq, field+".secretName", "Secret", l.SecretName),
		c.missing(ctx, mq, field+".encryptionSecretName", "Secret", l.EncryptionSecretName),
	)
}

// mayBeLocal reports whether an S3 endpoint is a loopback address, or comes from a variable.
func mayBeLocal(mq *v1alpha1.MetadataQuorum, endpoint *string) bool {
	if endpoint == nil {
		setsEndpoint := func(template *runtime.RawExtension) bool {
			return template != nil && bytes.Contains(template.Raw, []byte("AWS_ENDPOINT_URL"))
		}
		return setsEndpoint(mq.Spec.PodTemplate) || (mq.Spec.Backup != nil && setsEndpoint(mq.Spec.Backup.PodTemplate))
	}

	u, err := url.Parse(*endpoint)
	if err != nil {
		return false
	}
	addr, err := netip.ParseAddr(u.Hostname())
	return err == nil && addr.IsLoopback()
}

// missing returns an obstacle if a field names an object that does not exist.
func (c *Cluster) missing(ctx context.Context, mq *v1alpha1.MetadataQuorum, field, kind string, name *string) string {
	if name == nil {
		return ""
	}
	obj := &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: kind}}
	if !apierrors.IsNotFound(c.Client.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: *name}, obj)) {
		return ""
	}
	return fmt.Sprintf("%s: the %s %s does not exist; create it in the test", field, kind, *name)
}

// podObstacle finds a member or a format Pod that the node cannot run.
func (c *Cluster) podObstacle(ctx context.Context, mq *v1alpha1.MetadataQuorum) string {
	for _, pod := range c.allPods(ctx, mq) {
		if isBackup := pod.Labels[v1alpha1.LabelPool] == ""; isBackup {
			continue
		}
		if len(pod.Spec.SchedulingGates) > 0 {
			return fmt.Sprintf("podTemplate.spec.schedulingGates: no controller removes them from Pod %s; remove the field", pod.Name)
		}
		for _, container := range pod.Status.ContainerStatuses {
			if cause := startFailure(container); cause != "" {
				return fmt.Sprintf("podTemplate or spec.config: Pod %s does not start: %s", pod.Name, cause)
			}
		}
	}
	return ""
}

func startFailure(c corev1.ContainerStatus) string {
	const killed = 137
	if waiting := c.State.Waiting; waiting != nil && waiting.Reason == podrunner.ReasonCannotStart {
		return waiting.Message
	}
	last := c.LastTerminationState.Terminated
	hasFailed := last != nil && last.ExitCode != 0 && last.ExitCode != killed
	if hasFailed && !c.Ready && c.RestartCount >= 3 {
		return last.Message
	}
	return ""
}
