package client

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// recordResult records what a response says: the error code for the quorum's only partition, and the topology. conn calls it
// for the client's own requests, and kgoConn for those of franz-go.
func (m *monitor) recordResult(address string, resp kmsg.Response) {
	var code int16
	var message *string
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				code, message = p.ErrorCode, p.ErrorMessage
			}
		}
		if raft.ErrorCode(code) == record.ConditionFailed {
			// A failed condition is a normal outcome. Do not report it as the reason for a later timeout.
			code = 0
		}
		m.attempted(code == 0)
		m.setLeaderless(raft.ErrorCode(code) == raft.NotLeaderOrFollower)
	case *kmsg.InitProducerIDResponse:
		// Explain an authorization failure here, because franz-go may retry it without reporting it.
		code = r.ErrorCode
		if raft.ErrorCode(code) == raft.ClusterAuthorization {
			message = new(wantRole + appendingRoles)
		}
	case *kmsg.MetadataResponse:
		m.served.Store(true)
		named := topologyOf(r)
		m.failover.learn(named)
		for _, t := range r.Topics {
			code = t.ErrorCode
			for _, p := range t.Partitions {
				code = p.ErrorCode
				if named.leader == "" || named.leader == address { // a follower may name a leader that is gone
					m.setLeaderless(named.leader == "")
				}
			}
		}
	default:
		return
	}
	if c := raft.ErrorCode(code); message == nil && (c == wire.LeaderNotAvailable || c == wire.CoordinatorNotAvailable) {
		message = new("it cannot reach a leader")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch err := check(code, message); {
	case err != nil:
		m.responseErr, m.responseKey = fmt.Errorf("%s answers %w", address, err), resp.Key()
	// Only a successful Produce, or a success of the kind of request that failed, clears the error. For
	// example, a successful Metadata response does not show that the leader accepts appends.
	case resp.Key() == wire.Produce || resp.Key() == m.responseKey:
		m.responseErr = nil
	}
}
