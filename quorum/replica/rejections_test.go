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

func TestADeposedLeaderReportsNoGapInTheSequenceNumbers(t *testing.T) {
	d := newDriver(t, 3)
	epoch := d.elect()
	d.produce(d.batch(5, 0, 1), 0)
	late := d.produce(d.batch(5, 7, 1), 0) // the producer has sent sequences 1 to 6 to the next leader
	d.follow(epoch + 1)
	d.wantCode(late, raft.NotLeaderOrFollower)
}
