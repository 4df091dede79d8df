package main

import (
	"context"
	"fmt"
	"io"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// showBackup prints the backup's age and how far back it reaches, and the backup that the quorum was
// restored from.
func showBackup(w io.Writer, s *v1alpha1.MetadataQuorumStatus, now time.Time) {
	at := func(t *metav1.Time) string {
		return fmt.Sprintf("%s (%s ago)", t.UTC().Format(time.RFC3339), duration.HumanDuration(max(now.Sub(t.Time), 0)))
	}
	if b := s.Backup; b != nil && b.Time != nil {
		state := "has a problem"
		if meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionBackedUp) {
			state = "is current"
		}
		fmt.Fprintf(w, "The backup %s. It reached offset %d at %s", state, b.Offset, at(b.Time))
		if b.OldestTime != nil && b.VerifiedTime != nil {
			fmt.Fprintf(w, ", goes back to %s, and was verified at %s", at(b.OldestTime), at(b.VerifiedTime))
		}
		fmt.Fprintln(w, ".")
	}
	if r := s.Restore; r != nil && r.Time != nil {
		fmt.Fprintf(w, "The quorum was restored from history %s, as of %s.\n", r.History, at(r.Time))
	}
}

// backup adds the log of the backup's Pod to a report.
func (r *report) backup(ctx context.Context, mq *v1alpha1.MetadataQuorum) {
	if mq.Spec.Backup == nil {
		return
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: plan.BackupPodName(mq.Name)}}
	r.add(pod.Name+"/log.txt", func() ([]byte, error) {
		log, err := r.log(ctx, pod, resources.ContainerName, false)
		return []byte(resources.HideCredentials(string(log))), err
	})
}

// redactBackup removes the potentially secret values from spec.backup and spec.restore.
func redactBackup(spec *v1alpha1.MetadataQuorumSpec) {
	if b := spec.Backup; b != nil {
		b.URL = resources.HideCredentials(b.URL)
		redact(b.ServiceAccountAnnotations)
		if b.PodTemplate != nil {
			b.PodTemplate = visibleTemplate(b.PodTemplate)
		}
	}
	if spec.Restore != nil && spec.Restore.From != nil {
		spec.Restore.From.URL = resources.HideCredentials(spec.Restore.From.URL)
		redact(spec.Restore.From.ServiceAccountAnnotations)
	}
}
