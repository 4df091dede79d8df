package session

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// A restored quorum has a new cluster ID, and its clients should follow it. But a member's name may also resolve to an IP address
// that a member of an unrelated quorum has taken over. So a session accepts another cluster ID only from an address that the user
// has chosen, and only if the known cluster seems to be gone.

const (
	// clusterGoneAfter is how long the known cluster must have had no leader. It is several times as long as an election.
	clusterGoneAfter = 10 * time.Second
	// unprovenClusterGoneAfter applies while the session knows the cluster only from an observer's Metadata. That observer may have
	// outlived its voters, and a command must still finish within its default timeout.
	unprovenClusterGoneAfter = 5 * time.Second
)

var errOtherCluster = errors.New("belongs to another cluster")

// admit returns an error unless the session may use the member that has sent a topology. The caller holds mu.
func (s *session) admit(address string, t Topology) error {
	if s.lastLeader == "" {
		return s.admitWithoutLeader(address, t.Cluster)
	}
	if !s.isOtherCluster(t.Cluster) {
		return nil
	}
	s.doubt()
	wait := unprovenClusterGoneAfter
	if s.proven.Load() {
		wait = clusterGoneAfter
	}
	isGone := time.Since(s.doubtedSince) >= wait
	if isGone && t.Leader != "" && slices.Contains(s.bootstrap, address) {
		return nil
	}
	return fmt.Errorf("%w, %q instead of %q; the client follows a new cluster only at a bootstrap address, after %s without a leader",
		errOtherCluster, t.Cluster, s.known.Cluster, wait)
}

// admitWithoutLeader is admit for a session that has never found a leader. A stale read then asks the members that a bootstrap
// server has named, and they must belong to its cluster. The caller holds mu.
func (s *session) admitWithoutLeader(address, cluster string) error {
	if slices.Contains(s.bootstrap, address) {
		s.member(address).cluster = cluster
		return nil
	}
	if slices.ContainsFunc(s.bootstrap, func(server string) bool { return s.member(server).cluster == cluster }) {
		return nil
	}
	return fmt.Errorf("%w, %q, than the bootstrap servers", errOtherCluster, cluster)
}

// provesLeader reports whether a member's topology shows that its cluster has a leader. A voter
// forgets a silent leader, but an observer keeps naming it, even if no voter is left. An unknown
// responder may be an observer.
func (t Topology) provesLeader(responder string) bool {
	return t.Leader != "" && (responder == t.Leader || slices.Contains(t.voters, responder))
}

// isOtherCluster reports whether the session knows a cluster with another ID. The caller holds mu.
func (s *session) isOtherCluster(id string) bool { return s.lastLeader != "" && id != s.known.Cluster }

// doubt starts the wait for clusterGoneAfter. The time since the last Metadata response would not do, because a session that works
// sends few of those requests. The caller holds mu.
func (s *session) doubt() {
	if s.doubtedSince.IsZero() {
		s.doubtedSince = time.Now()
	}
}

// leaderSeemsGone reports whether no voter has named a leader, and no request has succeeded, for
// longer than an election takes. The caller holds mu.
func (s *session) leaderSeemsGone() bool {
	return !s.doubtedSince.IsZero() && time.Since(s.doubtedSince) > probeEagerlyFor
}

// dropOtherClusters closes the idle connections that do not lead to the given cluster.
func (m *member) dropOtherClusters(id string) {
	for _, idle := range slices.Clone(m.idle) {
		if idle.Cluster != id {
			m.drop(idle.Conn, nil)
		}
	}
}
