package backup

import (
	"fmt"
	"regexp"
	"time"
)

// hiddenFolder is a folder of a directory store that cannot be listed, and is named like a history or is part of one.
type hiddenFolder struct {
	name, history string
	chain         string    // empty if the whole history is hidden
	start         time.Time // of the chain
}

var folderPattern = regexp.MustCompile(`^([^/]+\.[\w-]+)(?:$|/((\d{8}T\d{6}Z)-[0-9a-f]{8})(?:$|/))`)

// addUnlistable records a folder that cannot be listed. Any name of the form CLUSTERID.WRITER may be a history, because a cluster
// id can be any text. Others, such as .snapshot and lost+found, hide no backup.
func (c *Catalog) addUnlistable(name string) {
	c.unreadable = append(c.unreadable, name)
	if m := folderPattern.FindStringSubmatch(name); m != nil {
		start, _ := time.Parse(chainTimeLayout, m[3])
		c.hidden = append(c.hidden, hiddenFolder{name: name, history: m[1], chain: m[2], start: start})
	}
}

// mayMatch reports whether the folder's name allows it to hold the requested point.
func (f hiddenFolder) mayMatch(r Request) bool {
	otherChain := f.chain != "" && !r.allowsChain(f.chain)
	startsTooLate := r.byTime() && f.start.After(r.ToTime)
	return r.allowsHistory(f.history) && !otherChain && !startsTooLate
}

// supersededBy reports whether the chosen chain is a better match than anything that the folder can hold.
func (f hiddenFolder) supersededBy(chosen *Chain, r Request) bool {
	if f.chain != "" {
		return f.start.Before(chosen.From.Truncate(time.Second))
	}
	return r.Chain != "" || chosen.restoredFrom(clusterIDOf(f.history))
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
