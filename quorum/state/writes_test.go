package state

import (
	"hash/maphash"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

func TestElectionForgetsTruncatedWritesButNotHeldOnes(t *testing.T) {
	w := NewRecentWrites(0)
	truncated, held := []KeyHash{SeededHash([]byte("truncated"))}, []KeyHash{SeededHash([]byte("held"))}
	accepts := func(key string) bool {
		return w.Check([]record.Condition{{Key: []byte(key), Since: 5}}, SeededHash, 20) == nil
	}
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

// These keys have the same CRC-32C below 2^18, so an unseeded hash lets the one block the other on every quorum.
func TestKeysThatCollideInOneProcessDoNotInOthers(t *testing.T) {
	defer func(own maphash.Seed) { seed = own }(seed)
	collisions := 0
	for range 10 {
		seed = maphash.MakeSeed()
		w := NewRecentWrites(0)
		w.BecameLeader(0)
		w.Proposed([]KeyHash{SeededHash([]byte("flags/159933"))})
		if w.Check([]record.Condition{{Key: []byte("routes/..apply")}}, SeededHash, 0) != nil {
			collisions++
		}
	}
	if collisions > 1 {
		t.Errorf("the keys collide in %d of 10 processes", collisions)
	}
}
