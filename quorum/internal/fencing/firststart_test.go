package fencing

import (
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestWhetherAStaticVoterIsNew(t *testing.T) {
	const orFormat = ". To start a new member without an answer from all voters, run `quorum format --config FILE`"
	var voters raft.VoterSet
	for id := range raft.NodeID(5) {
		voters = append(voters, raft.Voter{Key: raft.ReplicaKey{ID: id}})
	}
	table := func(mine raft.UUID) *wire.MemberTable {
		return &wire.MemberTable{Members: []wire.Member{{Key: raft.ReplicaKey{ID: 0, DirectoryID: mine}}}}
	}
	for name, test := range map[string]struct {
		reports  []VoterReport
		isNew    bool
		why, err string
	}{
		"all are new":                 {reports: []VoterReport{{Voter: 1}, {Voter: 2}, {Voter: 3}, {Voter: 4}}, isNew: true},
		"one may come yet":            {reports: []VoterReport{{Voter: 1}, {Voter: 2}, {Voter: 4}}, why: "no answer from node 3" + orFormat},
		"most are new":                {reports: []VoterReport{{Voter: 1}, {Voter: 4}}, why: "no answer from node 2 3" + orFormat},
		"too few come":                {reports: []VoterReport{{Voter: 1}}, why: "no answer from node 2 3 4" + orFormat},
		"one is not new":              {reports: []VoterReport{{Voter: 1}, {Voter: 2}, {Voter: 3}, {Voter: 4, Epoch: 7}}, why: "the quorum is at epoch 7, and no leader says that this member is new. If it is, or if its data is lost for good, run `quorum format --config FILE`"},
		"a leader commits without it": {reports: []VoterReport{{Voter: 1, Epoch: 7, Table: table(raft.UUID{})}, {Voter: 2, Epoch: 7}, {Voter: 3, Epoch: 7}, {Voter: 4}}, isNew: true},
		"one may know a later leader": {reports: []VoterReport{{Voter: 1, Epoch: 7, Table: table(raft.UUID{})}, {Voter: 2, Epoch: 7}, {Voter: 3, Epoch: 7}}, why: "no answer from node 4" + orFormat},
		"a leader remembers it":       {reports: []VoterReport{{Voter: 1, Epoch: 7, Table: table(raft.UUID{1})}}, err: "node 0 has run on another"},
		"a leader was there before":   {reports: []VoterReport{{Voter: 1, Epoch: 6, Table: table(raft.UUID{})}, {Voter: 2, Epoch: 7}}, why: "the quorum is at epoch 7, and no leader says that this member is new. If it is, or if its data is lost for good, run `quorum format --config FILE`"},
		"voters have directory ids":   {reports: []VoterReport{{Voter: 1, Epoch: 7, KRaftVersion: 1, Table: table(raft.UUID{1})}}, isNew: true},
	} {
		isNew, why, err := IsNewVoter(test.reports, voters, 0)
		if isNew != test.isNew || why != test.why || (err != nil) != (test.err != "") || err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("%s: new %t, waits for %q, error %v; want %t, %q, %q", name, isNew, why, err, test.isNew, test.why, test.err)
		}
	}
}
