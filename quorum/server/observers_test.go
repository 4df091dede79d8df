package server

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// SC-01: an observer that has not fetched for a while no longer counts against the limit.
func TestDepartedObserversFreeTheirSlots(t *testing.T) {
	s := &server{cfg: &config.Config{MaxObservers: 2}}
	now := raft.Instant(time.Hour)
	v := &view{Now: now}
	for i, age := range []time.Duration{time.Second, forgetAfter + time.Second, 2 * forgetAfter} {
		v.Progress = append(v.Progress, raft.ReplicaProgress{Key: raft.ReplicaKey{ID: raft.NodeID(1000 + i)}, LastFetch: now.Add(-age)})
	}
	next := raft.ReplicaKey{ID: 2000}
	if s.tooManyObservers(v, next) {
		t.Error("refused, though one of two places is taken by an observer that is there")
	}
	v.Progress = append(v.Progress, raft.ReplicaProgress{Key: raft.ReplicaKey{ID: 1003}, LastFetch: now})
	if !s.tooManyObservers(v, next) {
		t.Error("let in, though both places are taken")
	}
	if s.tooManyObservers(v, v.Progress[1].Key) {
		t.Error("one that comes back to its old place is refused")
	}
}

// More observers than quorum.max.observers are refused, and the others go on.
func TestObserversAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 2, "quorum.max.observers=1")
		c.await("one of the two observers to be ready, and the other to be refused", func() bool {
			ready := 0
			for _, m := range c.members[1:] {
				if code, _ := m.Get("/readyz"); code == http.StatusOK {
					ready++
				}
			}
			return ready == 1 && c.metric(c.members[0], "quorum_refused_observers_total") > 0
		})
	})
}

func TestOneObserverCannotTakeAllSlots(t *testing.T) {
	s := &server{cfg: &config.Config{MaxObservers: 2}}
	v := &view{Now: raft.Instant(time.Hour)}
	for i := range byte(100) {
		if key := (raft.ReplicaKey{ID: 1000, DirectoryID: raft.UUID{i}}); !s.tooManyObservers(v, key) {
			v.Progress = append(v.Progress, raft.ReplicaProgress{Key: key, LastFetch: v.Now})
		}
	}
	if len(v.Progress) != maxDirectoriesPerObserver {
		t.Errorf("%d directories of one node were admitted, want %d", len(v.Progress), maxDirectoriesPerObserver)
	}
	if s.tooManyObservers(v, raft.ReplicaKey{ID: 1001}) {
		t.Error("a second observer is refused")
	}
}
