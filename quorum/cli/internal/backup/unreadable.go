package backup

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"
)

// hiddenFolder is a folder of a directory store that cannot be listed, and is named like a history or is part of one.
type hiddenFolder struct {
	name, history string
	chain         string    // empty if the whole history is hidden
	start         time.Time // of the chain
}

var (
	folderPattern    = regexp.MustCompile(`^([^/]+\.[\w-]+)(?:$|/((\d{8}T\d{6}Z)-[0-9a-f]{8})(?:$|/))`)
	clusterIDPattern = regexp.MustCompile(`^[\w-]{22}$`) // as Kafka and the operator generate them
)

// addUnlistable records the folders that may hide a backup's objects. Others, such as .snapshot or db.old, are foreign.
func (c *Catalog) addUnlistable(name string) {
	c.unreadable = append(c.unreadable, name)
	m := folderPattern.FindStringSubmatch(name)
	if m == nil {
		return
	}
	start, _ := time.Parse(chainTimeLayout, m[3])
	cluster := clusterIDOf(m[1])
	known := slices.ContainsFunc(c.chains, func(chain *Chain) bool { return clusterIDOf(chain.history) == cluster })
	if m[2] != "" || known || clusterIDPattern.MatchString(cluster) {
		c.hidden = append(c.hidden, hiddenFolder{name: name, history: m[1], chain: m[2], start: start})
	}
}

// checkHidden returns an error if a folder that cannot be listed may hold a better match for a request than the chosen
// chain. That chain is nil if there is no match.
func (c *Catalog) checkHidden(r Request, chosen *Chain) error {
	for _, f := range c.hidden {
		switch {
		case cmp.Or(r.History, f.history) != f.history, f.chain != "" && cmp.Or(r.Chain, f.chain) != f.chain:
		case !r.ToTime.IsZero() && f.start.After(r.ToTime):
		case chosen != nil && f.chain != "" && f.start.Before(chosen.From.Truncate(time.Second)):
		case chosen != nil && f.chain == "" && (r.Chain != "" || chosen.restoredFrom(clusterIDOf(f.history))):
		default:
			return &StoreError{Operation: "list", Err: fmt.Errorf("%s cannot be read, and may hold the point to restore: "+
				"correct its permissions, or name another history or chain", f.name)}
		}
	}
	return nil
}

// restoredFrom reports whether the chain's quorum descends from the original quorum with a cluster id.
func (c *Chain) restoredFrom(clusterID string) bool {
	return c.manifest != nil && c.manifest.Origin == clusterID && clusterIDOf(c.history) != clusterID
}

// Skipped describes what the catalog could not read. It is empty if there is nothing.
func (c *Catalog) Skipped() string {
	switch n := len(c.unreadable); n {
	case 0:
		return ""
	case 1:
		return c.unreadable[0] + " cannot be read"
	default:
		return fmt.Sprintf("%s and %d more cannot be read", c.unreadable[n-1], n-1)
	}
}
