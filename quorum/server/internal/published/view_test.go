package published

import (
	"strings"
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

func TestAMemberWithoutALeaderSaysWhatToDoWithItsDisk(t *testing.T) {
	for want, change := range map[string]func(*View){
		"no leader is known":    func(*View) {},
		"keep this disk":        func(v *View) { v.Foreign = true },
		"run quorum recover":    func(v *View) { v.Lacks = raft.OffsetAndEpoch{Offset: 9, Epoch: 4} },
		"delete the file lacks": func(v *View) { v.Lacks = raft.OffsetAndEpoch{Offset: 9, Epoch: 3} },
	} {
		v := &View{FetchTimeout: int64(2 * time.Second), Now: raft.Instant(time.Minute)}
		v.Role, v.Leader, v.Election.Epoch = raft.Unattached, raft.None, 3
		change(v)
		if ready, why := v.Ready(); ready || !strings.Contains(why, want) {
			t.Errorf("ready is %t because %q, want false and %q", ready, why, want)
		}
	}
}
