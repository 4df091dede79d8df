package filesync

import (
	"errors"
	"fmt"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
)

// StatusPath serves a Status. With the parameter offset, a sidecar that is behind it also asks the leader for the end of the
// log, because its own position need not advance while other keys are written.
const StatusPath = "/v1/sync"

// Status tells `quorum apply --wait` how far a sidecar is.
type Status struct {
	// Origin is the newest state that the files show, and that the program at each --notify-url has accepted.
	keyfiles.Origin
	// Problem is why a newer state is not in use, if that is known.
	Problem string `json:"problem,omitempty"`
}

// Lacks returns why the program does not use the keys of an origin, or nil if it does.
func (s Status) Lacks(wanted keyfiles.Origin) error {
	overlaps := strings.HasPrefix(s.Prefix, wanted.Prefix) || strings.HasPrefix(wanted.Prefix, s.Prefix)
	switch {
	case !overlaps:
		return fmt.Errorf("it follows the prefix %q", s.Prefix)
	case s.ClusterID == wanted.ClusterID && s.Offset >= wanted.Offset:
		return nil
	case s.Problem != "":
		return errors.New(s.Problem)
	case s.ClusterID == "":
		return errors.New("it has no files yet")
	case s.ClusterID != wanted.ClusterID:
		return fmt.Errorf("its files are from cluster %s", s.ClusterID)
	}
	return fmt.Errorf("its files, or the last reload that its program has accepted, are at offset %d of %d", s.Offset, wanted.Offset)
}
