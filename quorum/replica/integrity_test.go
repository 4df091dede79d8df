package replica

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// The damage removes the change of the voter set, so the readable log names the voters from before it.
func TestOnlyAMemberWithOtherVotersSetsItsLogAside(t *testing.T) {
	const logDir = "/data/" + storage.DefaultTopic + "-0/"
	for name, test := range map[string]struct {
		before, after int
		leader        raft.NodeID // in quorum-state
		oldRelease    bool        // which records no sole voter
	}{
		"always alone":                {before: 1, after: 1},
		"grown from one":              {before: 1, after: 3},
		"shrunk to one":               {before: 3, after: 1},
		"always alone, old release":   {before: 1, after: 1, oldRelease: true},
		"grown from one, old release": {before: 1, after: 3, oldRelease: true, leader: 1},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			d := newDriver(t, test.before)
			must(d.r.Close())
			dir, err := storage.Open(d.fs, "/data", d.storage)
			must(err)
			must(dir.WriteElectionState(raft.ElectionState{Epoch: 5, Leader: test.leader, Voted: raft.NoReplica}, 1, nil))
			change := raft.Voters{Set: newDriver(t, test.after).voters}
			must(dir.Log.Append(0, record.EncodeLeaderControl(dir.Log.End(), 5, 1000, raft.LeaderChange{Leader: test.leader}, change)))
			end, err := dir.Log.Flush()
			must(err)
			dir.MarkCommitted(0, end)
			must(dir.Close())
			d.open()
			must(d.r.Close())

			must(vfs.WriteFile(d.fs, logDir+storage.SegmentName(0), nil))
			if test.oldRelease {
				must(d.fs.Remove(logDir + storage.SoleVoterFile))
			}
			r, err := Open(d.fs, "/data", d.storage, d.r.cfg, d.now)
			if err == nil {
				defer r.Abandon()
			}
			setAside, _ := vfs.Exists(d.fs, "/data/"+storage.DefaultTopic+"-0.damaged-1")
			if want := test.after > 1; setAside != want || (err == nil) != want {
				t.Errorf("the log was set aside: %v, want %v; Open returns %v", setAside, want, err)
			}
		})
	}
}
