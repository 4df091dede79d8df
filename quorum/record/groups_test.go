package record_test

import (
	"encoding/hex"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// The encoding of group records must never change: every later version must read it, and every earlier
// one must skip it.
func TestGroupRecordsAreATagOfLeaderChange(t *testing.T) {
	change := raft.LeaderChange{Leader: 1, Voters: []raft.NodeID{1, 2}}
	notes := []record.GroupRecord{{Key: []byte("k"), Value: []byte("v")}, {Key: []byte("gone")}, {Key: []byte{}, Value: []byte{}}}
	raw := record.EncodeGroupRecords(change, 1000, notes)
	record.Stamp(raw, 7, 3)
	const want = "0000000000000007" + "0000005f" + "00000003" + "02" + "467af896" + "0020" + "00000000" + "00000000000003e8" + "00000000000003e8" +
		"ffffffffffffffff" + "ffff" + "ffffffff" + "00000001" + // header
		"5a" + "000000" + "08" + "00000002" + "46" + // record, its key
		"0000" + "00000001" + "03" + "0000000100" + "0000000200" + "01" + // LeaderChange
		"01" + "8120" + "0d" + "04" + "026b" + "0276" + "05676f6e65" + "00" + "01" + "01" + "00"
	if got := hex.EncodeToString(raw); got != want {
		t.Errorf("a batch of notes is\n%s, want\n%s", got, want)
	}
	b := parse(t, raw)
	if got, err := record.GroupRecords(b); err != nil || cmp.Diff(notes, got) != "" {
		t.Errorf("read back: %v %s", err, cmp.Diff(notes, got))
	}
	// A reader that does not know group records sees an ordinary LeaderChange.
	if got, err := record.DecodeControl(b); err != nil || cmp.Diff([]raft.ControlRecord{change}, got) != "" {
		t.Errorf("as control records: %v %s", err, cmp.Diff([]raft.ControlRecord{change}, got))
	}

	book := &record.GroupSnapshot{RecordEnd: 5, Records: notes[:1]}
	for _, want := range []*record.GroupSnapshot{book, {RecordEnd: 9}, nil} {
		b := parse(t, record.EncodeControls(0, 3, 1000, record.Control{Type: record.TypeSnapshotHeader, LastContainedLogTimestamp: 900, Groups: want}))
		controls, err := record.DecodeControls(b)
		if err != nil || cmp.Diff(want, controls[0].Groups) != "" || controls[0].LastContainedLogTimestamp != 900 {
			t.Errorf("in a checkpoint: %v %+v %s", err, controls, cmp.Diff(want, controls[0].Groups))
		}
	}
}
