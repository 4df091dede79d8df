package published

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestNewLeaderReportsNoSilentVoters(t *testing.T) {
	key, began := raft.ReplicaKey{ID: 2}, raft.Instant(time.Hour)
	v := &View{FetchTimeout: int64(2 * time.Second)}
	v.Voters, v.Progress = raft.VoterSet{{Key: key}}, []raft.ReplicaProgress{{Key: key, LastFetch: raft.Instant(raft.Unknown)}}
	for led, want := range map[time.Duration]int{time.Second: 0, 3 * time.Second: 1} {
		if got := v.SilentVoters(began, began.Add(led)); len(got) != want {
			t.Errorf("after %v as leader %v are silent, want %d", led, got, want)
		}
	}
}
