package poll

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// slowMembers respond after 10 ms, except those at the address "hangs".
type slowMembers struct {
	Admin
	running atomic.Int32
}

func (m *slowMembers) Look(_ context.Context, targets []Target) ([]*status.Member, Errors) {
	m.running.Add(1)
	defer m.running.Add(-1)
	if targets[0].IP == "hangs" {
		time.Sleep(StatusTimeout)
		return []*status.Member{nil}, Errors{targets[0].NodeID: "it hangs"}
	}
	time.Sleep(10 * time.Millisecond)
	return []*status.Member{{NodeID: targets[0].NodeID}}, nil
}

func (m *slowMembers) Backup(_ context.Context, pod Target) *status.Backup {
	if pod.IP == "hangs" {
		time.Sleep(StatusTimeout)
		return nil
	}
	return &status.Backup{Reason: status.BackupCurrent}
}

type pollerTest struct {
	*Poller
	members  slowMembers
	enqueued sync.Map // quorum → *atomic.Int32
}

func startPoller(t *testing.T, slots int) *pollerTest {
	t.Helper()
	p := &pollerTest{}
	p.Poller = New(&p.members, slots, quietPeriod)
	p.Start(t.Context(), func(key types.NamespacedName) { p.count(key).Add(1) })
	return p
}

func (p *pollerTest) count(key types.NamespacedName) *atomic.Int32 {
	n, _ := p.enqueued.LoadOrStore(key, &atomic.Int32{})
	return n.(*atomic.Int32)
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func quorumKey(i int) types.NamespacedName { return types.NamespacedName{Name: strconv.Itoa(i)} }

var healthy, hanging = []Target{{IP: "10.0.0.1"}}, []Target{{IP: "hangs"}}

func TestResponsesAreCurrentOnceAndOnlyForTheSamePods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, key := startPoller(t, 1), quorumKey(0)
		expect := func(when string, targets []Target, want bool) {
			t.Helper()
			if _, current := p.Responses(key, targets); current != want {
				t.Errorf("%s: current is %t, want %t", when, current, want)
			}
		}
		expect("before the first poll", healthy, false)
		p.Schedule(key, healthy, "", time.Hour)
		p.Schedule(key, healthy, "", 0)
		pass(2 * time.Hour)
		if n := p.count(key).Load(); n != 1 {
			t.Errorf("enqueued %d times, want once", n)
		}
		expect("after a poll", healthy, true)
		expect("for a new Pod", []Target{{IP: "10.0.0.2"}}, false)
		responses, _ := p.Responses(key, healthy)
		p.Reported(key, Round{Targets: healthy, Responses: responses})
		expect("after a reconcile", healthy, false)
	})
}

func TestThePollerKeepsTheErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPoller(t, 1)
		p.Schedule(quorumKey(0), hanging, "", 0)
		pass(2 * StatusTimeout)
		if got := p.Errors(quorumKey(0))[0]; got != "it hangs" {
			t.Errorf("the error is %q, want that of the request", got)
		}
	})
}

func TestAPollIsDroppedAfterNewerResponsesOrADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPoller(t, 2)
		p.Schedule(quorumKey(0), hanging, "", 0)
		p.Schedule(quorumKey(1), hanging, "", 0)
		pass(StatusTimeout / 2)
		p.Reported(quorumKey(0), Round{Targets: hanging, Responses: []*status.Member{{}}})
		p.Forget(quorumKey(1))
		pass(StatusTimeout)
		responses, _ := p.Responses(quorumKey(0), hanging)
		if responses[0] == nil || p.count(quorumKey(1)).Load() > 0 || len(p.quorums) != 1 {
			t.Errorf("the responses are %v, and the poller knows %d quorums", responses, len(p.quorums))
		}
	})
}

func TestPollsAreLimitedButSilentMembersDelayNoOtherQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots, troubled = 4, 100
		p := startPoller(t, slots)
		round := func() {
			for i := range troubled {
				p.Schedule(quorumKey(i), hanging, "", 0)
			}
			synctest.Wait()
		}
		if round(); p.members.running.Load() != slots {
			t.Errorf("%d polls run at once, want %d", p.members.running.Load(), slots)
		}
		pass(troubled * StatusTimeout)
		round()
		p.Schedule(quorumKey(troubled), healthy, "", 0)
		if pass(20 * time.Millisecond); p.count(quorumKey(troubled)).Load() != 1 {
			t.Error("the healthy quorum waits for those that are known to hang")
		}
		pass(StatusTimeout)
	})
}

func TestASilentBackupDelaysNoOtherQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPoller(t, 1)
		p.Schedule(quorumKey(0), healthy, "hangs", 0)
		pass(2 * StatusTimeout)
		if state, polled := p.Backup(quorumKey(0), "hangs"); state != nil || !polled {
			t.Errorf("the silent backup has the state %v, and polled is %t", state, polled)
		}
		p.Schedule(quorumKey(0), healthy, "hangs", 0)
		synctest.Wait()
		p.Schedule(quorumKey(1), healthy, "10.0.0.9", 0)
		pass(20 * time.Millisecond)
		if state, _ := p.Backup(quorumKey(1), "10.0.0.9"); state == nil {
			t.Error("the healthy quorum waits for a backup that is known to hang")
		}
		if _, polled := p.Backup(quorumKey(1), "10.0.0.10"); polled {
			t.Error("the response of the previous Pod counts for a new one")
		}
		pass(StatusTimeout)
	})
}
