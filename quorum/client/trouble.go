package client

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// trouble is what keeps a session from its leader. It explains a timeout. The session's mutex guards it.
type trouble struct {
	served      bool  // a member has responded to Metadata, so the connection settings are correct
	metadataErr error // the error in the last Metadata response
	dialErr     error // the last failure to reach a member
	dialAddress string
	// leaderless is set when a member knows no leader or the leader cannot be dialed, and cleared when a leader responds.
	leaderless bool
}

// recordMetadata records a response that names a leader, or none, while the session knows the leader known.
func (t *trouble) recordMetadata(dialed, responder string, resp *kmsg.MetadataResponse, named, known string) {
	t.served = true
	if named == "" && known != "" && known != responder && !t.leaderless {
		return // that member may just have restarted
	}
	var code int16
	for _, topic := range resp.Topics {
		code = topic.ErrorCode
		for _, p := range topic.Partitions {
			code = p.ErrorCode
			if named == "" || named == responder { // a follower may name a leader that is gone
				t.leaderless = named == ""
			}
		}
	}
	t.metadataErr = responseError(dialed, code, nil)
}

// unreachable records that a new connection has failed or is overdue.
func (t *trouble) unreachable(address string, err error, leader string) {
	t.dialErr, t.dialAddress = err, address
	t.leaderless = t.leaderless || address == leader
}

func (t *trouble) reached(address string) {
	if address == t.dialAddress {
		t.dialErr = nil
	}
}

func (s *session) currentTrouble() trouble {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.trouble
}

func (s *session) setLeaderless(leaderless bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trouble.leaderless = leaderless
}

// lastError returns the likely reason for a lack of progress, or nil. An error response is more informative than a failed
// connection.
func (q *requester) lastError() error {
	t, m := q.session.currentTrouble(), q.monitor
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Or(m.copyErr, t.metadataErr, m.responseErr, t.dialErr)
}

// responseError describes the error code of a member's response, or returns nil.
func responseError(address string, code int16, message *string) error {
	if c := raft.ErrorCode(code); message == nil && (c == wire.LeaderNotAvailable || c == wire.CoordinatorNotAvailable) {
		message = new("it cannot reach a leader")
	}
	if err := check(code, message); err != nil {
		return fmt.Errorf("%s answers %w", address, err)
	}
	return nil
}
