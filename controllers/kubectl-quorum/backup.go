package main

import (
	"fmt"
	"io"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// showBackup prints how old the backup is and how far back it reaches, and from which one the quorum was restored.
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
