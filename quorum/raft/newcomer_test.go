package raft

import (
	"strings"
	"testing"
	"time"
)

// joiningLeader is a leader whose observer 4 was caught up before the last write.
type joiningLeader struct {
	*member
	t         *testing.T
	followers []NodeID
}

func newJoiningLeader(t *testing.T, followers ...NodeID) joiningLeader {
	t.Helper()
	l := joiningLeader{t: t, followers: followers}
	if len(followers) == 0 {
		l.member = newMember(testConfig(1, testVoters(1)), dynamic(testVoters(1)))
		if err := l.boot(0); err != nil {
			t.Fatal(err)
		}
		l.flush()
	} else {
		l.member, _ = leaderOfSet(t, append([]NodeID{1}, followers...)...)
	}
	fetch(l.member, 4, 4, l.node.log.end)
	l.write()
	return l
}

func (l joiningLeader) flush() {
	l.take()
	l.node.Step(l.node.now, l.flushed())
	l.take()
}

// write commits a record.
func (l joiningLeader) write() {
	l.t.Helper()
	n := l.node
	want := n.log.end + 1
	l.payloads[50] = "a"
	n.Step(n.now, Propose{ID: 50, Records: 1, Bytes: maxGroup})
	l.flush()
	for _, id := range l.followers {
		fetch(l.member, id, ConnID(id), n.log.end)
	}
	if n.highWatermark != want {
		l.t.Fatalf("the high watermark is %d after a write, want %d", n.highWatermark, want)
	}
}

// add sends the request with the ID 60, and completes its probe.
func (l joiningLeader) add(r AddRaftVoterRequest) {
	l.node.Step(l.node.now, Inbound{ID: 60, Request: r})
	l.take()
	outcome(l.t, l.member, 4, ApiVersionsResponse{KRaft: &VersionRange{Min: 0, Max: 1}})
}

func (l joiningLeader) joined() bool {
	_, ok := l.node.voters.current().ByID(4)
	return ok
}

// sleep advances the time, and returns the result of the addition.
func (l joiningLeader) sleep(d time.Duration) (ErrorCode, string) {
	l.node.Step(l.node.now.Add(d), Deadline{})
	return changeResult(answerTo(l.take().answers, 60))
}

// commitAddition lets the new voter acknowledge its record.
func (l joiningLeader) commitAddition() {
	l.t.Helper()
	if !l.joined() {
		l.t.Fatal("it has not joined")
	}
	l.flush()
	if code, message := changeResult(answerTo(fetch(l.member, 4, 4, l.node.log.end), 60)); code != NoError {
		l.t.Errorf("error %d %q", code, message)
	}
}

func TestSecondVoterGetsTheLogBeforeItJoins(t *testing.T) {
	l := newJoiningLeader(t)
	l.add(addition(4))
	l.write()
	end := l.node.log.end
	fetch(l.member, 4, 4, end-1)
	fetch(l.member, 5, 5, end)
	l.sleep(time.Second)
	fetch(l.member, 4, 4, end-1) // it still waits for its turn
	if l.joined() {
		t.Fatal("it joined without the last write")
	}
	fetch(l.member, 4, 4, end)
	l.commitAddition()
}

func TestSecondVoterJoinsAsSoonAsItHasTheLog(t *testing.T) {
	l := newJoiningLeader(t)
	l.add(addition(4))
	fetch(l.member, 4, 4, l.node.log.end)
	l.commitAddition()
}

func TestSecondVoterJoinsUnderConstantWrites(t *testing.T) {
	for _, transfer := range []time.Duration{10 * time.Millisecond, 450 * time.Millisecond, 1500 * time.Millisecond, 1999 * time.Millisecond} {
		t.Run(transfer.String(), func(t *testing.T) {
			l := newJoiningLeader(t)
			l.add(addition(4))
			for !l.joined() {
				if code, message := l.sleep(transfer); code != pending {
					t.Fatalf("error %d %q", code, message)
				}
				l.write()
				fetch(l.member, 4, 4, l.node.log.end-1)
			}
			l.commitAddition()
		})
	}
}

func TestThirdVoterJoinsAtOnce(t *testing.T) {
	l := newJoiningLeader(t, 2)
	l.add(addition(4))
	l.commitAddition()
}

func TestReplicaThatAddsItselfJoinsAtOnce(t *testing.T) {
	l := newJoiningLeader(t)
	l.add(AddRaftVoterRequest{Voter: testKey(4), Endpoints: testEndpoints(4)})
	if !l.joined() {
		t.Error("it has not joined")
	}
}

func TestSecondVoterThatStopsWhileItCatchesUpIsRefused(t *testing.T) {
	l := newJoiningLeader(t)
	l.add(addition(4))
	code, message := l.sleep(l.node.cfg.RequestTimeout)
	if l.joined() || code != RequestTimedOut || !strings.Contains(message, "did not fetch the latest records") {
		t.Fatalf("joined: %v; error %d %q", l.joined(), code, message)
	}
	l.write()
	fetch(l.member, 4, 4, l.node.log.end)
	l.add(addition(4))
	l.commitAddition()
}
