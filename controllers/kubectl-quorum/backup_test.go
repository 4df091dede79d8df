package main

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestStatusShowsTheAgeAndReachOfTheBackup(t *testing.T) {
	now := time.Date(2026, 12, 26, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) *metav1.Time { return &metav1.Time{Time: now.Add(-d)} }
	var out strings.Builder
	showBackup(&out, &v1alpha1.MetadataQuorumStatus{}, now)
	showBackup(&out, &v1alpha1.MetadataQuorumStatus{
		Conditions: []metav1.Condition{{Type: v1alpha1.ConditionBackedUp, Status: metav1.ConditionTrue}},
		Backup:     &v1alpha1.BackupStatus{Offset: 205, Time: ago(4 * time.Second), OldestTime: ago(336 * time.Hour), VerifiedTime: ago(5 * time.Hour)},
	}, now)
	want := "The backup is current. It reached offset 205 at 2026-12-26T11:59:56Z (4s ago), goes back to 2026-12-12T12:00:00Z (14d ago), " +
		"and was verified at 2026-12-26T07:00:00Z (5h ago).\n"
	if out.String() != want {
		t.Errorf("\n got %s\nwant %s", &out, want)
	}
}

func TestAReportHidesCredentialsInStoredURLs(t *testing.T) {
	location := v1alpha1.BackupLocation{URL: "s3://KEY:SECRET@bucket/orders"}
	spec := visibleQuorum(&v1alpha1.MetadataQuorum{Spec: v1alpha1.MetadataQuorumSpec{
		Backup: &v1alpha1.BackupSpec{BackupLocation: location}, Restore: &v1alpha1.RestoreSpec{From: &location},
	}}).Spec
	if want := "s3://hidden@bucket/orders"; spec.Backup.URL != want || spec.Restore.From.URL != want {
		t.Errorf("got %s and %s, want %s", spec.Backup.URL, spec.Restore.From.URL, want)
	}
}
