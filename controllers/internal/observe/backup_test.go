package observe

import (
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/poll"
)

func TestACachedReconcileDoesNotAskTheBackup(t *testing.T) {
	api := fake.NewClientBuilder().Build()
	r := &Reader{Now: time.Now, Cache: api, APIReader: api, Poller: poll.New(nil, 1, time.Minute)} // a request would panic
	s := appending(fixture.Now, 100)
	s.cached, s.ResponsesCurrent = true, true
	s.Quorum.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b"}}
	r.buildBackupPod(s)
	s.Backup.Live = s.Backup.Wanted
	s.Backup.Live.Status = corev1.PodStatus{PodIP: "10.0.0.9", ContainerStatuses: []corev1.ContainerStatus{
		{Name: "quorum", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}},
	}}
	if err := errors.Join(r.observeBackup(t.Context(), s), r.observeBackupProgress(t.Context(), s)); err != nil {
		t.Fatal(err)
	}
	if s.Backup.IP == "" || s.ResponsesCurrent {
		t.Error("the reconcile does not wait for a poll of the backup's new Pod")
	}
}
