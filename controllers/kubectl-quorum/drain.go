package main

import (
	"fmt"
	"io"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// openingGrace is how long a running operator may take to open a PDB and to report that.
const openingGrace = 5 * time.Second

// showDrainWaits says until when the PDBs are closed.
func showDrainWaits(w io.Writer, s *v1alpha1.DrainStatus, now time.Time) {
	if s == nil {
		return
	}
	show := func(role string, until *metav1.Time) {
		switch {
		case until == nil:
		case now.Sub(until.Time) > openingGrace:
			fmt.Fprintf(w, "The %ss' PDB is overdue: it should have opened at %s, and blocks drains until it does. "+
				"Check that the operator is running.\n", role, until.UTC().Format(time.RFC3339))
		default:
			fmt.Fprintf(w, "Drains evict no ready %s until %s, because DNS caches may hold the old address of a replaced Pod.\n",
				role, until.UTC().Format(time.RFC3339))
		}
	}
	show("voter", s.VotersWaitUntil)
	show("observer", s.ObserversWaitUntil)
}

// dnsCacheTTL returns the operator's --dns-cache-ttl.
func dnsCacheTTL(mq *v1alpha1.MetadataQuorum) time.Duration {
	if mq.Status.Drain == nil {
		return 0
	}
	return mq.Status.Drain.DNSCacheTTL.Duration
}
