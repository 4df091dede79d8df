package fencing

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// MB-11: which patterns of Fetches indicate two processes with one node id, and which do not.
func TestOnlyTwoProcessesAlternate(t *testing.T) {
	one, wiped := raft.ReplicaKey{ID: 1, DirectoryID: raft.UUID{1}}, raft.ReplicaKey{ID: 1, DirectoryID: raft.UUID{9}}
	other := raft.ReplicaKey{ID: 2, DirectoryID: raft.UUID{2}}
	type fetch struct {
		conn raft.ConnID
		key  raft.ReplicaKey // none: the connection closes
	}
	gone := raft.ReplicaKey{}
	repeat := func(n int, f ...fetch) (all []fetch) {
		for range n {
			all = append(all, f...)
		}
		return all
	}
	bootstrap := repeat(5, fetch{1, one})
	for i := range raft.ConnID(20) { // queried occasionally, each time on a new connection
		bootstrap = append(bootstrap, fetch{10 + i, one}, fetch{1, one}, fetch{1, one})
	}
	kept := repeat(10, append(repeat(5, fetch{1, one}), fetch{9, one})...) // a bootstrap server's connection, after each silence
	var restarts []fetch
	for i := range raft.ConnID(20) { // the leader has not seen any of these connections close
		restarts = append(restarts, fetch{i, one}, fetch{i, one}, fetch{i, raft.ReplicaKey{ID: 1, DirectoryID: raft.UUID{byte(i)}}})
	}
	tests := map[string]struct {
		fetches  []fetch
		conflict bool
	}{
		"one connection": {repeat(10, fetch{1, one}), false},
		"two replicas":   {repeat(10, fetch{1, one}, fetch{2, other}), false},
		"a new connection, the old one is silent": {append(repeat(5, fetch{1, one}), repeat(5, fetch{2, one})...), false},
		"a request was still under way":           {append(repeat(5, fetch{1, one}), fetch{2, one}, fetch{1, one}, fetch{2, one}, fetch{2, one}), false},
		"bootstrap servers":                       {bootstrap, false},
		"a bootstrap server's is kept":            {kept, false},
		"restarts":                                {restarts, false},
		"the disk was lost":                       {append(repeat(5, fetch{1, one}), repeat(5, fetch{2, wiped})...), false},
		"connections that end":                    {repeat(9, fetch{1, one}, fetch{2, one}, fetch{1, gone}), false},
		"two processes by turns":                  {repeat(3, fetch{1, one}, fetch{2, one}), true},
		"one of them is faster":                   {repeat(3, fetch{1, one}, fetch{2, one}, fetch{2, one}, fetch{2, one}), true},
		"on two disks":                            {repeat(3, fetch{1, one}, fetch{2, wiped}), true},
		"three":                                   {repeat(4, fetch{1, one}, fetch{2, one}, fetch{3, wiped}), true},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			all, conflicts, now := newSessions(2*time.Second), 0, raft.Instant(0)
			for _, f := range c.fetches {
				now = now.Add(400 * time.Millisecond)
				if f.key == gone {
					all.closed(f.conn)
				} else if _, rival := all.fetched(now, Caller{Conn: f.conn}, f.key); rival != nil {
					conflicts++
				}
			}
			if conflicts > 0 != c.conflict {
				t.Errorf("%d conflicts in %v", conflicts, c.fetches)
			}
			for _, f := range c.fetches {
				all.closed(f.conn)
			}
			if len(all.byConn)+len(all.last) > 0 {
				t.Errorf("%d sessions of connections that are closed", len(all.byConn)+len(all.last))
			}
		})
	}
}
