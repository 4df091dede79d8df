package plan

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file implements storage.migrate. Members whose PVCs have another StorageClass or access mode
// than the spec are replaced one at a time, voters first. A new member with a new PVC catches up
// first. Then the old member is removed as in a scale-down, so storage.whenScaled decides whether its
// PVC is kept.
//
// No state is stored: the member to replace follows from the PVCs. If the spec is changed back, the
// additional member is no longer needed, and is removed again.

// mismatchedClaims returns the names of the PVCs in use that differ from the storage spec.
func mismatchedClaims(o Observation) []string {
	var names []string
	for _, m := range members(o) {
		if o.mismatched(m) && !m.claim.neverBound() { // a PVC without a volume is recreated without a migration
			names = append(names, m.claim.Name)
		}
	}
	return names
}

func (o Observation) mismatched(m member) bool {
	return m.claim != nil && !m.claim.Deleting && !o.Want.Matches(*m.claim)
}

// migratingVoter returns the voter that is being replaced, or nil. The choice ignores the voters'
// health, which the gates for changes of the voter set check. Otherwise the restart of any voter would
// cancel the migration, and the new voter would be removed as surplus.
func migratingVoter(o Observation) *member {
	if !o.Want.Migrate || o.View == nil || len(o.View.Voters) < o.wantedVoters() {
		return nil
	}
	voters := voterSet(o)
	deleting := slices.ContainsFunc(voters, func(m member) bool { return m.claim != nil && m.claim.Deleting })
	i := slices.IndexFunc(voters, o.mismatched)
	if i < 0 || deleting || previousVoterRemains(o) {
		return nil
	}
	return &voters[i]
}

// previousVoterRemains reports whether a member outside the voter set still uses a mismatched PVC. It
// must be gone before the next replacement, which would otherwise add it to the voter set again.
func previousVoterRemains(o Observation) bool {
	return slices.ContainsFunc(o.Claims, func(c Claim) bool {
		p := o.pod(c.NodeID)
		mounted := p != nil && p.Claim == c.Name && !o.unreachable(p)
		inUse := !c.Parked || mounted
		outsideVoterSet := c.NodeID < v1alpha1.FirstObserverID && o.entry(c.NodeID) == nil
		return outsideVoterSet && inUse && !o.Want.Matches(c)
	})
}

// migratingObserver returns the observer that is being replaced, or nil. Observers are migrated only
// after all voters, which shows that the new StorageClass works.
func migratingObserver(o Observation) *member {
	if !o.Want.Migrate || slices.ContainsFunc(wanted(o), o.mismatched) {
		return nil
	}
	observers := observerMembers(o)
	if i := slices.IndexFunc(observers, o.mismatched); i >= 0 {
		return &observers[i]
	}
	return nil
}

// newObserversSettled reports whether all observers on matching PVCs are ready and caught up.
func newObserversSettled(o Observation) bool {
	return LeaderConfirmed(o) && !slices.ContainsFunc(observerMembers(o), func(m member) bool {
		return !o.mismatched(m) && (m.pod == nil || settled(o, m).Reason != "")
	})
}

// migrating keeps the quorum from being Ready between the steps of a migration.
func migrating(o Observation) (Step, bool) {
	names := mismatchedClaims(o)
	if !o.Want.Migrate || len(names) == 0 {
		return Step{}, false
	}

	ends := OpenEnded
	if !newObserversSettled(o) {
		ends = EndsByOwnTimeout
	}
	return waitUntil(ends, v1alpha1.ReasonMigratingStorage, "these PVCs are still to be replaced: %s", list(names))
}

// MigrationHint tells the user about PVCs that differ from the storage spec and stay so, or returns "".
func MigrationHint(o Observation) string {
	names := mismatchedClaims(o)
	if o.Want.Migrate || len(names) == 0 {
		return ""
	}
	return "these PVCs keep their StorageClass and access mode, which differ from the spec: " + list(names) +
		". Set storage.migrate to true to move their members to new PVCs"
}
