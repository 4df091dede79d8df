package replica

import "github.com/kraft-operator/kraft-operator/quorum/raft"

// rejection is the response to a client's batch, while it waits for a barrier.
type rejection struct {
	code    raft.ErrorCode
	message string
}

// rejectIfStillLeader rejects a batch with an error that depends on the log and that clients treat as final.
// Such a rejection is a read, and needs the same proof of leadership: a deposed leader lacks its successor's
// records, so it would see a failed condition or a gap in the sequence numbers where there is none.
func (r *Replica) rejectIfStillLeader(id raft.RequestID, code raft.ErrorCode, message string) {
	r.rejections[id] = rejection{code, message}
	r.feed(raft.Barrier{ID: id})
}

// finishRejection responds to a rejected batch once its barrier has ended. It reports whether the barrier was
// for such a batch.
func (r *Replica) finishRejection(id raft.RequestID, b raft.BarrierResult) bool {
	j, ok := r.rejections[id]
	if !ok {
		return false
	}
	delete(r.rejections, id)
	switch b.Error {
	case raft.NoError:
	case raft.OffsetNotAvailable: // every producer retries this code, and knows that the batch was not appended
		j = rejection{raft.NotEnoughReplicas, "the leader has not committed the first record of its epoch yet"}
	default:
		j = rejection{code: raft.NotLeaderOrFollower}
	}
	r.rejectProduce(id, j.code, j.message)
	return true
}

func (r *Replica) rejectProduce(id raft.RequestID, code raft.ErrorCode, message string) {
	r.answer(id, ProduceResult{Header: r.header(code), BaseOffset: raft.Unknown, LogStart: r.topicStart(), Message: message})
}
