package replica

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// elect makes the replica the leader by granting all its vote requests. No follower ever fetches from it.
func (d *driver) elect() raft.Epoch {
	d.t.Helper()
	for range 100 {
		if leads, epoch := d.r.Leads(); leads {
			return epoch
		}
		d.pass(50 * time.Millisecond)
		sends := d.sends
		d.sends = nil
		for _, s := range sends {
			if vote, ok := s.Request.(raft.VoteRequest); ok {
				granted := raft.VoteResponse{Header: raft.Header{Epoch: vote.Epoch, Leader: raft.None}, Granted: true}
				d.step(Core{Event: raft.Outcome{Correlation: s.Correlation, Response: granted}})
			}
		}
	}
	d.t.Fatal("the replica was not elected")
	return 0
}

// commitEpoch lets node 1 acknowledge the whole log.
func (d *driver) commitEpoch(epoch raft.Epoch) {
	d.t.Helper()
	d.step(Core{Event: raft.Inbound{ID: d.id(), Conn: 1, Request: raft.FetchRequest{
		ClusterID: new("c"), Replica: d.voters[1].Key, Epoch: epoch, Offset: d.r.log.End(), LastFetchedEpoch: epoch, MaxBytes: 1,
	}}})
}

// A client takes NOT_LEADER_OR_FOLLOWER to mean that its batch may have been appended.
func TestANewLeaderSaysThatARejectedBatchWasNotAppended(t *testing.T) {
	d := newDriver(t, 3)
	d.elect()
	d.produce(d.batch(5, 0, 1), 0)
	end := d.r.log.End()
	d.wantCode(d.produce(d.batch(5, 7, 1), 0), raft.NotEnoughReplicas)
	d.wantCode(d.write(-1, "a@99"), raft.NotEnoughReplicas)
	if got := d.r.log.End(); got != end {
		t.Errorf("the log ends at %d, expected %d", got, end)
	}
}

func TestADeposedLeaderReportsNoGapInTheSequenceNumbers(t *testing.T) {
	d := newDriver(t, 3)
	epoch := d.elect()
	d.commitEpoch(epoch)
	d.produce(d.batch(5, 0, 1), 0)
	late := d.produce(d.batch(5, 7, 1), 0) // the producer has sent sequences 1 to 6 to the next leader
	d.follow(epoch + 1)
	d.wantCode(late, raft.NotLeaderOrFollower)
}
