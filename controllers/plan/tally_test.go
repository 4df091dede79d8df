package plan

import (
	"testing"
	"time"
)

func TestASilentFollowerNeedsNoSpareConfirmation(t *testing.T) {
	for name, c := range map[string]struct {
		o        Observation
		restarts bool
	}{
		"two of five are silent":       {o: build(5, 0, upgrade(), unconfirmed(2, 4)), restarts: true},
		"the silent one is up to date": {o: build(5, 0, upgrade(4), unconfirmed(4))},
		"three of five are silent":     {o: build(5, 0, upgrade(), unconfirmed(2, 3, 4))},
		"no spare is caught up":        {o: build(5, 0, upgrade(), unconfirmed(2), notFollowing(4), cordoned(4))},
		"a confirming voter is behind": {o: build(7, 0, upgrade(), unconfirmed(2, 3, 4), notFollowing(6), cordoned(6))},
	} {
		s := Next(c.o)
		if id, restarts := stopped(disruption(s)); restarts != c.restarts || (restarts && id != 2) {
			t.Errorf("%s: got %q, want a restart of voter 2: %t", name, s.Message, c.restarts)
		}
	}
}

func TestNoVoterJoinsBesideOneThatHasJustStalled(t *testing.T) {
	o := build(5, 0)
	o.View.Observers = o.View.Voters[3:]
	o.View.Voters = o.View.Voters[:3]
	o.View.ConfirmedBy = 3
	if s := Next(o); !is[AddVoter](disruption(s)) {
		t.Fatalf("with three healthy voters: got %q, want AddVoter", s.Message)
	}

	unconfirmed(2)(&o)
	if s := Next(o); disruption(s) != nil {
		t.Errorf("got %q, want a wait", s.Message)
	}
}

func TestAScaleDownRemovesASilentVoterBeforeOtherHealthyOnes(t *testing.T) {
	toThree := want(func(w *Want) { w.Voters = 3 })
	for leaves, o := range map[int32]Observation{
		0: build(5, 0, toThree, unconfirmed(0)),
		2: build(5, 0, toThree, unconfirmed(0), full(2)),
	} {
		s := Next(o)
		if removal, ok := disruption(s).(RemoveVoter); !ok || removal.NodeID != leaves {
			t.Errorf("got %q, want the removal of voter %d", s.Message, leaves)
		}
	}
}

func TestASilentVoterDoesNotBlockItsOwnSuccessor(t *testing.T) {
	for silent, joins := range map[int32]bool{2: true, 0: false} {
		o := build(4, 0, want(func(w *Want) { w.Voters = 3 }), deletingClaim(2), replacementRecorded(time.Minute, 2))
		o.View.Observers = o.View.Voters[3:]
		o.View.Voters = o.View.Voters[:3]
		o.View.ConfirmedBy = 3
		o.Pods[2].Leaving = true
		unconfirmed(silent)(&o)

		if s := Next(o); is[AddVoter](disruption(s)) != joins {
			t.Errorf("voter 2 leaves, and %d is silent: got %q, want AddVoter: %t", silent, s.Message, joins)
		}
	}
}
