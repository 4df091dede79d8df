package remote

import (
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// warnIfStale tells the user that the output is one member's copy, and how old that is.
func (r *remote) warnIfStale(lastContact time.Time, stale bool) {
	if !stale {
		return
	}
	age := "its age is unknown"
	if !lastContact.IsZero() {
		age = fmt.Sprintf("it was up to date %s ago", time.Since(lastContact).Round(time.Second))
	}
	fmt.Fprintf(r.env.Stderr, "warning: no leader responds, so this is the copy of one member; %s\n", age)
}

// suggestStale names --stale in the error of a command that would have succeeded with it.
func (r *remote) suggestStale(err error) error {
	if r.stale != nil && !*r.stale && errors.Is(err, client.ErrNoLeader) {
		return fmt.Errorf("%w; use --stale to read the copy of one member", err)
	}
	return err
}

func (r *remote) allowsStale() bool { return r.stale != nil && *r.stale }
