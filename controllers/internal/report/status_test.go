package report

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// SC-01: with 500 observer PVCs of the longest names, and a leader that lists 12,000 departed
// observers, the status still fits into the API server and contains all voters.
func TestStatusIsBounded(t *testing.T) {
	s := appending(fixture.Now, 1<<62)
	long := func(n int, id int32) string { return fmt.Sprintf("%s-%d", strings.Repeat("x", n-5), id) }
	follows := func(id int32, dir string) plan.Progress {
		return plan.Progress{NodeID: id, DirectoryID: dir, LogEnd: 1 << 61, CaughtUpAge: new(time.Duration(0))}
	}
	for n := range int32(500) {
		id := v1alpha1.FirstObserverID + n
		claim := long(63, id)
		s.Obs.Claims = append(s.Obs.Claims, plan.Claim{Name: claim, UID: types.UID(claim), NodeID: id})
		s.Obs.Pods = append(s.Obs.Pods, plan.Pod{
			Name: long(63, id), NodeID: id, Claim: claim, Phase: "Running", Node: long(253, id), Revision: long(63, id),
			Problem: "CreateContainerConfigError", ErrorCode: "DIRECTORY_ID_MISMATCH",
		})
		s.Obs.View.Observers = append(s.Obs.View.Observers, follows(id, fmt.Sprintf("%022d", id)))
	}
	for n := range int32(12_000) {
		s.Obs.View.Observers = append(s.Obs.View.Observers, follows(2000+n%200, fmt.Sprintf("%022d", n)))
	}
	next := statusAfter(s, plan.Step{Reason: v1alpha1.ReasonUpToDate}, nil)
	text, err := json.Marshal(next)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d members are listed in %d bytes", len(next.Members), len(text))
	if len(text) >= 256<<10 {
		t.Errorf("the status has %d bytes, want less than 256 KiB", len(text))
	}
	if len(next.Members) != 1+maxObserversListed || next.Members[0].Role != v1alpha1.RoleVoter {
		t.Errorf("%d members are listed, want the voter and %d observers", len(next.Members), maxObserversListed)
	}
	if next.Observers.Replicas != 500 {
		t.Errorf("%d observers are counted, want 500", next.Observers.Replicas)
	}
}

func TestTheStatusKeepsWhenANodeWasFirstMissing(t *testing.T) {
	s := trouble(func(s *scope, _ []*status.Member) { s.Obs.Claims[2].PinnedTo = plan.PinnedNode{Name: "n", Gone: true} })
	for range 2 {
		s.Quorum.Status = statusAfter(s, plan.Next(s.Obs), nil)
		s.Obs.Memory, s.Obs.Now = observe.MemoryOf(s.Quorum), s.Obs.Now.Add(time.Minute)
		if got := s.Obs.Memory.NodeGoneSince; len(got) != 1 || !got["c2"].Equal(fixture.Now) {
			t.Errorf("the status has the times %v, want only %v for PVC c2", got, fixture.Now)
		}
	}
}

func TestTheStatusKeepsTheRevisionOfALostPod(t *testing.T) {
	last := reconciled(v1alpha1.MetadataQuorumStatus{}, noTrouble)
	for range 2 {
		last = reconciled(last, func(s *scope, responses []*status.Member) { s.Obs.Pods, responses[2] = s.Obs.Pods[:2], nil })
	}
	if m := last.Members[2]; m.Pod != "" || m.Revision != "r" {
		t.Errorf("the member has Pod %q and revision %q, want no Pod and revision r", m.Pod, m.Revision)
	}
}

func TestStatusKeepsTheEvictedEpoch(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{Status: v1alpha1.MetadataQuorumStatus{Rollout: &v1alpha1.RolloutStatus{EvictedEpoch: 7}}}
	onTrial := plan.Observation{
		Identity: &plan.Identity{}, Memory: observe.MemoryOf(mq), Want: plan.Want{LeaderTrial: time.Hour}, Revision: plan.Revision{Name: "new"},
		Pods: []plan.Pod{{NodeID: 0, Revision: "old"}, {NodeID: 1, Revision: "new"}},
	}
	onTrial.Memory.Voters = []int32{0, 1, 2}
	if got := rolloutStatus(&scope{Snapshot: observe.Snapshot{Quorum: mq, Obs: onTrial}}, plan.Finding{}, nil).EvictedEpoch; got != 7 {
		t.Errorf("got epoch %d, want 7", got)
	}
}
