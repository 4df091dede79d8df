package state

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

func TestElectionForgetsTruncatedWritesButNotHeldOnes(t *testing.T) {
	w := NewRecentWrites(0)
	truncated, held := []KeyHash{HashKey([]byte("truncated"))}, []KeyHash{HashKey([]byte("held"))}
	accepts := func(key string) bool { return w.Check([]record.Condition{{Key: []byte(key), Since: 5}}, 20) == nil }
	w.BecameLeader(5)
	w.Proposed(truncated)
	w.Appended(truncated, 10)
	w.Proposed(held)
	if accepts("truncated") || accepts("held") {
		t.Error("a recent write does not fail the condition")
	}
	w.BecameLeader(5)
	if !accepts("truncated") || accepts("held") {
		t.Errorf("after the election: truncated %v, held %v; want true, false", accepts("truncated"), accepts("held"))
	}
	if w.Dropped(held); !accepts("held") {
		t.Error("a dropped proposal fails the condition")
	}
}
