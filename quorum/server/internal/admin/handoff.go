package admin

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// serveHandoff starts a handoff and responds immediately; /v1/status shows its progress. Members other
// than the leader redirect to the leader's ADMIN listener.
func (s *Handlers) serveHandoff(w http.ResponseWriter, r *http.Request) {
	var req status.HandoffRequest
	if err := decode(w, r, &req); err != nil {
		WriteProblem(w, http.StatusBadRequest, status.Problem{Code: status.InvalidRequest, Message: err.Error()})
		return
	}
	h, err := s.handoffEvent(req)
	if err != nil {
		WriteProblem(w, http.StatusBadRequest, status.Problem{Code: status.InvalidRequest, Message: err.Error()})
		return
	}
	h.ID = s.NewID()
	if accepted, ok := askLeader[raft.HandoffAccepted](s, w, r, h.ID, h); ok {
		s.answerHandoff(w, accepted, h.ID, req.DryRun)
	}
}

func (s *Handlers) answerHandoff(w http.ResponseWriter, accepted raft.HandoffAccepted, id raft.RequestID, dryRun bool) {
	if accepted.Refusal != "" {
		WriteProblem(w, http.StatusConflict, status.Problem{Code: status.Refused, Message: accepted.Refusal, Leader: leaderStatus(s.View())})
		return
	}
	answer := status.HandoffAccepted{
		From:   int32(s.Config.NodeID),
		Target: status.ReplicaKey{NodeID: int32(accepted.Target.ID), DirectoryID: directoryID(accepted.Target.DirectoryID)},
		Epoch:  int32(accepted.Epoch),
		DryRun: dryRun,
	}
	code := http.StatusOK
	if !dryRun {
		answer.ID, code = s.handoffID(id), http.StatusAccepted
	}
	writeJSON(w, code, answer)
}

// handoffID returns an ID that is unique across restarts of this member.
func (s *Handlers) handoffID(id raft.RequestID) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%d-%x-%d", s.Config.NodeID, s.Started.Unix(), id)
}

func (s *Handlers) handoffEvent(req status.HandoffRequest) (raft.Handoff, error) {
	h := raft.Handoff{
		ExpectEpoch:    raft.Epoch(req.ExpectEpoch),
		Target:         raft.NoReplica,
		MaxPause:       cmp.Or(req.MaxPause.Std(), s.Config.HandoffMaxPause),
		CatchUpTimeout: cmp.Or(req.CatchUpTimeout.Std(), s.Config.HandoffCatchUpTimeout),
		DryRun:         req.DryRun,
	}
	if req.Target != nil {
		key, err := replicaKey(*req.Target)
		if err != nil {
			return h, fmt.Errorf("target: %w", err)
		}
		h.Target = key
	}
	for i, c := range req.Candidates {
		key, err := replicaKey(c)
		if err != nil {
			return h, fmt.Errorf("candidates[%d]: %w", i, err)
		}
		h.Candidates = append(h.Candidates, key)
	}
	return h, nil
}

func replicaKey(k status.ReplicaKey) (raft.ReplicaKey, error) {
	key := raft.ReplicaKey{ID: raft.NodeID(k.NodeID)}
	if k.NodeID < 0 {
		return key, fmt.Errorf("nodeID %d: expected 0 or more", k.NodeID)
	}
	if k.DirectoryID == "" {
		return key, nil
	}
	var err error
	key.DirectoryID, err = raft.ParseUUID(k.DirectoryID)
	return key, err
}
