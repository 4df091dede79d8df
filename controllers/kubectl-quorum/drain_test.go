package main

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestStatusShowsAClosedPDBAlsoAfterItsDeadline(t *testing.T) {
	deadline := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	for after, want := range map[time.Duration]string{
		-time.Second: "no ready voter until 2026-11-30T12:00:00Z",
		time.Second:  "no ready voter until 2026-11-30T12:00:00Z",
		time.Minute:  "voters' PDB is overdue: it should have opened at 2026-11-30T12:00:00Z",
	} {
		var out strings.Builder
		showDrainWaits(&out, &v1alpha1.DrainStatus{VotersWaitUntil: &metav1.Time{Time: deadline}}, deadline.Add(after))
		if got := out.String(); !strings.Contains(got, want) || strings.Contains(got, "observer") {
			t.Errorf("%s after the deadline: got %q, want only %q", after, got, want)
		}
	}
}
