package client

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// recordResult records the error code in the response to a write.
func (c *monitoredConn) recordResult(resp kmsg.Response) {
	m := c.monitor.Load()
	if m == nil {
		return
	}
	var code int16
	var message *string
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				code, message = p.ErrorCode, p.ErrorMessage
			}
		}
		if isRejection(check(code, message)) {
			// The batch's caller gets a rejection. It must not become the reason for another call's timeout.
			code = 0
		}
		m.attempted(code == 0)
		c.session.setLeaderless(raft.ErrorCode(code) == raft.NotLeaderOrFollower)
		if code == 0 {
			c.session.wrote()
		}
	case *kmsg.InitProducerIDResponse:
		code = r.ErrorCode
		if raft.ErrorCode(code) == raft.ClusterAuthorization {
			message = new(wantRole + appendingRoles)
		}
	default:
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch err := responseError(c.dialed, code, message); {
	case err != nil:
		m.responseErr, m.responseKey = err, resp.Key()
	// Only a successful Produce, or a success of the kind of request that failed, clears the error. A new
	// producer ID does not show that the leader accepts appends.
	case resp.Key() == wire.Produce || resp.Key() == m.responseKey:
		m.responseErr = nil
	}
}
