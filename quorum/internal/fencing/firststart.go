package fencing

import (
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// VoterReport is another voter's response to a static voter whose directory is empty.
type VoterReport struct {
	Voter        raft.NodeID
	KRaftVersion int16             // from 1 on, voters have directory ids
	Epoch        raft.Epoch        // that voter's epoch; 0 means that it is new too
	Table        *wire.MemberTable // the members seen so far; set only by a leader that has committed in its epoch
}

// IsNewVoter decides whether a static voter with an empty directory is new. If it is not, its volume
// is missing, and it would vote without the records that it has acknowledged. The voter is new if all
// other voters are new too, or if their leader has committed records without ever seeing it. waitsFor
// explains why there is no decision yet; an error means "not new".
//
// Either conclusion needs a response from all voters, however long that takes. After a power failure a
// majority may lack its volumes, and a silent voter may be the only one that has the records, or that
// knows of a later leader.
func IsNewVoter(reports []VoterReport, voters raft.VoterSet, self raft.NodeID) (isNew bool, waitsFor string, err error) {
	newest := VoterReport{Voter: raft.None}
	silent := slices.DeleteFunc(slices.Clone(voters), func(v raft.Voter) bool { return v.Key.ID == self })
	for _, r := range reports {
		silent = slices.DeleteFunc(silent, func(v raft.Voter) bool { return v.Key.ID == r.Voter })
		if r.Epoch > newest.Epoch {
			newest = r
		}
	}
	static := func(r VoterReport) bool { return r.Epoch > 0 && r.KRaftVersion == 0 }
	switch {
	case newest.KRaftVersion > 0 && !slices.ContainsFunc(reports, static):
		// From kraft.version 1 on, voters have directory ids, so an empty disk is not mistaken for the old
		// voter. No running voter may report version 0, because the newest report could come from another
		// quorum.
		return true, "", nil
	case newest.Table != nil && newest.KRaftVersion == 0:
		for _, m := range newest.Table.Members {
			if m.Key.ID == self && !m.Key.DirectoryID.IsZero() {
				return false, "", fmt.Errorf("node %d has run on another directory, with the id %s: check that the volume is mounted "+
					"and that log.dirs is correct. If the data is lost, run `quorum format --config FILE`", self, m.Key.DirectoryID)
			}
		}
	case newest.Epoch > 0:
		return false, fmt.Sprintf("the quorum is at epoch %d, and no leader says that this member is new. "+
			"If it is, or if its data is lost for good, run `quorum format --config FILE`", newest.Epoch), nil
	}
	if len(silent) == 0 {
		return true, "", nil
	}
	waitsFor = "no answer from node"
	for _, v := range silent {
		waitsFor += fmt.Sprintf(" %d", v.Key.ID)
	}
	return false, waitsFor + ". To start a new member without an answer from all voters, run `quorum format --config FILE`", nil
}
