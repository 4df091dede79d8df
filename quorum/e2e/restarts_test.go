//go:build e2e

package e2e

import (
	"flag"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

var restarts = flag.Int("restarts", 12, "how often TestFollowerRestarts restarts a follower")

// PR-34: followers are alternately killed and stopped under load. A returning follower does not
// campaign, so leader and epoch never change.
func TestFollowerRestarts(t *testing.T) {
	q := start(t, 3)
	leader, before := q.settled()
	l := begin(t, q.bootstrap(), 2)
	for i := range *restarts {
		p := q.members[(leader.id+1+i%2)%3]
		if i%4 < 2 {
			p.kill()
		} else {
			p.terminate()
		}
		l.run(0)
		p.start()
		if now, view := q.settled(); now != leader || view.Epoch != before.Epoch {
			t.Fatalf("restart %d, of node %d: node %d leads epoch %d, node %d led %d before", i, p.id, view.NodeID, view.Epoch, before.NodeID, before.Epoch)
		}
		l.run(0)
	}
	l.end()
	t.Logf("e2e: %d restarts of followers: node %d leads epoch %d, as before", *restarts, before.NodeID, before.Epoch)
}

// PR-05, B-09: the leader is killed with appends in flight, and restarts while the others are down. It
// does not resume its leadership and accepts no append. It does not campaign either, because it cannot
// rule out that it is a clone until a peer responds. When the others are back there is a newer
// epoch, and all acknowledged records are there.
func TestKilledLeaderComesBackAlone(t *testing.T) {
	q := start(t, 3)
	leader, before := q.settled()
	l := begin(t, q.bootstrap(), *writers)
	l.run(*steady)
	leader.kill()
	for _, p := range q.members {
		p.kill()
	}
	logged := len(leader.said())
	leader.start()
	raw, err := record.NewBuilder(0, record.None).Append(0, []byte("k"), nil).Build(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	alone := dial(t, []string{leader.client()}).SeedBrokers()[0]
	refused := 0
	q.await("it to refuse appends for longer than any election timeout", func() bool {
		s := leader.status()
		switch {
		case s == nil:
			return false
		case s.Role != "Resigned" || s.Epoch != before.Epoch:
			t.Fatalf("%s of epoch %d without the others, led epoch %d", s.Role, s.Epoch, before.Epoch)
		}
		answer, err := alone.Request(t.Context(), produce(raw))
		if err != nil {
			return false // it is about to listen
		}
		if got := answer.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; got != kerr.NotLeaderForPartition.Code {
			t.Fatalf("%s of epoch %d answers an append with %v", s.Role, s.Epoch, kerr.ErrorForCode(got))
		}
		refused++
		return s.UptimeMs > 2*s.FetchTimeoutMs && refused > 20
	})
	if said := leader.said()[logged:]; strings.Contains(said, "role=Prospective") || strings.Contains(said, "role=Leader") {
		t.Errorf("it says that it campaigns or leads:\n%s", said)
	}
	for _, p := range q.members {
		if p != leader {
			p.start()
		}
	}
	_, after := q.settled()
	if after.Epoch <= before.Epoch {
		t.Errorf("epoch %d is led, and was before the kill", after.Epoch)
	}
	l.run(0)
	l.end()
	t.Logf("e2e: killed in epoch %d, refused %d appends alone, epoch %d with the others", before.Epoch, refused, after.Epoch)
}
