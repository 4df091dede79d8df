package main

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestStatusShowsOnlyTheDrainWaitsThatLast(t *testing.T) {
	now := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	var out strings.Builder
	showDrainWaits(&out, &v1alpha1.DrainStatus{VotersWaitUntil: &metav1.Time{Time: now.Add(time.Second)}, ObserversWaitUntil: &metav1.Time{Time: now}}, now)
	if got := out.String(); !strings.Contains(got, "voter until 2026-11-30T12:00:01Z") || strings.Contains(got, "observer") {
		t.Errorf("got %q, want only the voters' deadline", got)
	}
}
