package raft

import (
	"errors"
	"testing"
	"time"
)

func TestHeldVoterFetchesButStaysOutOfElections(t *testing.T) {
	set := testVoters(1, 2, 3)
	for name, state := range map[string]ElectionState{
		"unattached":    {7, None, NoReplica},
		"follower":      {7, 2, NoReplica},
		"candidate":     {7, None, testKey(1)},
		"former leader": {7, 1, NoReplica},
	} {
		m := newMember(testConfig(1, set), dynamic(set))
		m.state, m.cfg.HoldElections = state, true
		if err := m.boot(0); err != nil {
			t.Fatal(err)
		}
		n, sends := m.node, m.take().sends
		run := func() (fetches, elections int) {
			for end := n.now.Add(10 * time.Second); n.now < end; {
				n.now = n.Deadline()
				sends = append(sends, do(m, Deadline{}).sends...)
			}
			for _, s := range sends {
				switch s.Request.(type) {
				case FetchRequest:
					fetches++
				case VoteRequest, EndQuorumEpochRequest:
					elections++
				default:
				}
			}
			sends = nil
			return fetches, elections
		}
		if fetches, elections := run(); fetches == 0 || elections > 0 {
			t.Errorf("%s: %d fetches and %d election requests, want only fetches", name, fetches, elections)
		}
		got := ask(t, m, VoteRequest{ClusterID: testCluster, Voter: testKey(1), Replica: testKey(3), Epoch: 8}).(VoteResponse)
		if got.Granted || got.TopError != BrokerNotAvailable || n.state != state {
			t.Errorf("%s: responds %+v and is at %+v, want an error and no change", name, got, n.state)
		}
		do(m, Hold{Elections: true, Requests: true})
		if fetches, _ := run(); fetches > 0 {
			t.Errorf("%s: %d fetches while all requests are held", name, fetches)
		}
		do(m, Hold{})
		if _, elections := run(); elections == 0 {
			t.Errorf("%s: no election request after the release", name)
		}
	}
}

func TestSoleVoterIsNotHeld(t *testing.T) {
	set := testVoters(1)
	m := newMember(testConfig(1, set), dynamic(set))
	m.cfg.HoldElections = true
	if err := m.boot(0); err != nil || m.node.role != Leader || m.node.Status().Hold.Elections {
		t.Errorf("error %v, status %+v; want a leader", err, m.node.Status())
	}
}

func TestNewTellsUnusableStateFromBadConfiguration(t *testing.T) {
	set := testVoters(1, 2, 3)
	for name, c := range map[string]struct {
		change func(*Config)
		fatal  bool
	}{
		"a log that ends before its start": {func(c *Config) { c.Log.End = -1 }, true},
		"an unknown kraft.version":         {func(c *Config) { c.Log.Control[0].Record = KRaftVersion{9} }, true},
		"no fetch timeout":                 {func(c *Config) { c.FetchTimeout = 0 }, false},
	} {
		cfg := testConfig(1, set)
		cfg.Log.Control = dynamic(set)
		c.change(&cfg)
		_, err := New(cfg, 0)
		if f, ok := errors.AsType[*Fatal](err); err == nil || ok != c.fatal || ok && f.Reason != InconsistentState {
			t.Errorf("%s: error %#v, want a Fatal: %t", name, err, c.fatal)
		}
	}
}
