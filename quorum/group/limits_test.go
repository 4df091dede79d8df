package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestGeneratedGroupIDsDoNotUseUpTheQuorum(t *testing.T) {
	b := newBoard(t)
	commit := func(name string) raft.ErrorCode {
		return got[Committed](b, b.ask(Commit{Group: name, Generation: -1, Position: Position{Offset: 7}})).Error
	}
	stable := []string{"billing", "report-2024"} // the oldest of all
	for _, name := range stable {
		commit(name)
	}
	const starts = maxGroups + 50
	for i := range starts {
		b.pass(time.Second)
		if code := commit(fmt.Sprintf("web-f%x-xk", 0x10000+i*16)); code != raft.NoError {
			t.Fatalf("start %d is refused with error %d", i, code)
		}
	}
	if code := commit("shipping"); code != raft.NoError {
		t.Errorf("a new group is refused with error %d", code)
	}
	if b.c.Len() != maxGroups || b.c.Evicted() != 53 {
		t.Errorf("%d groups after %d evictions, want %d after 53", b.c.Len(), b.c.Evicted(), maxGroups)
	}
	for name, want := range map[string]bool{stable[0]: true, stable[1]: true, "web-f10000-xk": false, "web-f10400-xk": true} {
		if _, kept := b.notes[offsetKey(name)]; kept != want {
			t.Errorf("the offset of %s is kept: %v, want %v", name, kept, want)
		}
	}
}

func TestGroupsThatKeepCommittingAreNotEvicted(t *testing.T) {
	b := newBoard(t)
	for range 2 { // the second commit changes nothing, so it is not written
		b.pass(2 * minIdle)
		for i := range maxGroups {
			b.ask(Commit{Group: fmt.Sprint("tenant-", i), Generation: -1})
		}
	}
	if got := got[Committed](b, b.ask(Commit{Group: "new", Generation: -1})); got.Error != InvalidCommitOffsetSize || b.c.Evicted() > 0 {
		t.Errorf("got %+v after %d evictions, want a refusal", got, b.c.Evicted())
	}
}

func TestGroupWithoutAnOffsetIsDeletedSoon(t *testing.T) {
	b := newBoard(t)
	joined := got[Joined](b, b.ask(join("")))
	b.ask(Sync{Group: join("").Group, Member: joined.Member, Generation: joined.Generation})
	b.ask(Leave{Group: join("").Group, Members: []Leaver{{Member: joined.Member}}})
	if len(b.notes) == 0 {
		t.Fatal("the empty group was not stored")
	}
	b.pass(minIdle + idleEvery)
	if b.c.Len() != 0 || len(b.notes) != 0 {
		t.Errorf("%d groups and %d records are left", b.c.Len(), len(b.notes))
	}
}

func TestEvictionSparesOffsetsThatMayBeNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		families   int
		userPrefix string
		joins      bool
		idOnly     bool
	}{
		"of small families":             {families: 20},
		"of another user":               {families: 1, userPrefix: "mine-"},
		"of groups with a member":       {families: 1, joins: true},
		"of groups that a member joins": {families: 1, joins: true, idOnly: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBoard(t)
			for i := range maxGroups {
				r := join("")
				r.Group, r.WantsMemberIDOnly = fmt.Sprintf("%c-%d", 'a'+i%c.families, i), c.idOnly
				r.SessionTimeout, r.RebalanceTimeout = maxSession, maxSession
				b.expect(raft.NoError, Commit{Group: r.Group, Generation: -1})
				if c.joins {
					b.ask(r)
				}
			}
			b.pass(2 * minIdle)
			b.expect(InvalidCommitOffsetSize, Commit{Group: "mine-new", UserPrefix: c.userPrefix, Generation: -1})
		})
	}
}
