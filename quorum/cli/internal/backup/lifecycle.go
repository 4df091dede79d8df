package backup

import (
	"errors"
	"slices"
)

// A bucket's lifecycle rule expires each object by its own age. So the beginning of the oldest chain
// expires first, and the rest of that chain stays for as long as the chain was written. S3 promises
// no order among the objects that expire on one day, so a check may find other damage until the
// rule has deleted them all.

// Only buckets get this advice, because a backup that deletes nothing would fill a volume.
const (
	zeroRetention   = "set the backup's retention to 0s (--retention, or retention in the resource)"
	lifecycleAdvice = "if a lifecycle rule expires the bucket's objects, " + zeroRetention
	lockAdvice      = "if the bucket is meant to refuse deletions, " + zeroRetention
)

// lostBeginning reports whether the chain's manifest or a part of its base does not exist.
func (c *Chain) lostBeginning() bool {
	damage, ok := errors.AsType[*DamageError](c.damage)
	return ok && damage.Problem == isMissing && c.intact == 0
}

// mayBeExpiring reports whether a lifecycle rule would explain a chain's damage: the chain and all
// older ones of its history have lost their beginning. The location's newest chain never counts,
// because it has no successor.
func (c *Catalog) mayBeExpiring(chain *Chain) bool {
	chains := c.history(chain.history).Chains
	upToChain := chains[:slices.Index(chains, chain)+1]
	oneHasBeginning := slices.ContainsFunc(upToChain, func(older *Chain) bool { return !older.lostBeginning() })
	hasSuccessor := slices.ContainsFunc(c.Histories, func(h *History) bool { return h.newest().From.After(chain.From) })
	return hasSuccessor && !oneHasBeginning
}

func (h *History) newest() *Chain { return h.Chains[len(h.Chains)-1] }
