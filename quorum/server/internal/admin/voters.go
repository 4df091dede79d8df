package admin

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// serveVoters adds or removes one voter, and responds once the change is committed or has failed.
// Unlike Kafka's AddRaftVoter and RemoveRaftVoter, the request states the epoch and voter set that it
// expects.
func (s *Handlers) serveVoters(w http.ResponseWriter, r *http.Request) {
	var req status.VotersRequest
	err := decode(w, r, &req)
	var change raft.ChangeVoters
	if err == nil {
		change, err = votersEvent(req)
	}
	if err != nil {
		WriteProblem(w, http.StatusBadRequest, status.Problem{Code: status.InvalidRequest, Message: err.Error()})
		return
	}
	change.ID = s.NewID()
	done, ok := askLeader[raft.ChangeVotersResult](s, w, r, change.ID, change)
	switch {
	case !ok:
	case done.Error != raft.NoError:
		WriteProblem(w, http.StatusConflict, status.Problem{Code: status.Refused, Message: done.Message, Leader: leaderStatus(s.View())})
	default:
		writeJSON(w, http.StatusOK, status.VotersChanged{})
	}
}

func votersEvent(req status.VotersRequest) (raft.ChangeVoters, error) {
	c := raft.ChangeVoters{ExpectEpoch: raft.Epoch(req.ExpectEpoch), ExpectVoters: req.ExpectVotersOffset}
	switch req.Change {
	case status.AddVoter:
		c.Kind = raft.ChangeAdd
	case status.RemoveVoter:
		c.Kind = raft.ChangeRemove
	default:
		return c, fmt.Errorf("change %q: expected %s or %s", req.Change, status.AddVoter, status.RemoveVoter)
	}
	var err error
	if c.Voter.Key, err = replicaKey(req.Voter); err != nil {
		return c, fmt.Errorf("voter: %w", err)
	}
	if req.ExpectEpoch <= 0 {
		return c, errors.New("expectEpoch: expected the leader's epoch, as in /v1/status")
	}
	for _, e := range req.Endpoints {
		c.Voter.Endpoints = append(c.Voter.Endpoints, raft.Endpoint{Name: e.Name, Host: e.Host, Port: e.Port})
	}
	return c, nil
}
