package controllers

import (
	"sync"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// quorumState is what the reconciler keeps in memory about one quorum. An operator that restarts begins with the zero value,
// so losing a field may cost a request, a repeated event or a longer wait, but never safety.
//
// Replace a map or a slice instead of modifying it, because copies of the state share it.
type quorumState struct {
	acted       time.Time       // when the operator last acted; zero once the informer cache shows the writes
	down        bool            // QuorumAvailable has been False since the quorum was last up
	electing    bool            // it is False, but only for an election so far, which no event has reported
	corruptions []corruption    // the recent findings that an event has reported
	pruned      *prunedWrite    // the last status write, if an outdated CRD has dropped some of its fields
	retained    retainedVolumes // the retained PVs with the quorum's name
	secrets     *cachedSecrets  // the quorum's Secrets as last read; nil after a write
	unused      unusedClaims    // since when each pending PVC has had no Pod
	warnings    cachedWarnings  // the warning events of the pending Pods
}

// quorumStates holds the state of each quorum by its namespace and name. The zero value is ready to use.
type quorumStates struct {
	mu    sync.Mutex
	byKey map[client.ObjectKey]quorumState
}

// get returns a copy of a quorum's state.
func (s *quorumStates) get(mq *v1alpha1.MetadataQuorum) quorumState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byKey[client.ObjectKeyFromObject(mq)]
}

// update changes a quorum's state. It holds the lock of all quorums meanwhile, so change must not block.
func (s *quorumStates) update(mq *v1alpha1.MetadataQuorum, change func(*quorumState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil {
		s.byKey = map[client.ObjectKey]quorumState{}
	}
	key := client.ObjectKeyFromObject(mq)
	state := s.byKey[key]
	change(&state)
	s.byKey[key] = state
}

func (s *quorumStates) forget(key client.ObjectKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byKey, key)
}
