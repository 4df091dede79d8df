package backup

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// maxJump limits how far a restore advances the offsets, because the gap takes memory and disk space. It is enough for 5,000
// restores of one quorum.
const maxJump = 10_000 * record.JumpUnit

// jump returns the offset and epoch at which the log continues after a restore of p: past everything that the chains have.
// It goes by the objects' names, so that damaged and archived chains count too.
func jump(p Point, chains []*Chain) (raft.OffsetAndEpoch, error) {
	var next raft.OffsetAndEpoch
	for _, c := range chains {
		epoch, err := storage.EpochAfter(c.Epoch)
		if c.ToOffset-p.Offset > maxJump {
			err = fmt.Errorf("offset %d is too far above the restored offset %d", c.ToOffset, p.Offset)
		}
		if err != nil {
			return next, fmt.Errorf("the new log cannot continue after the object %s: %w; delete that object if no backup wrote it",
				c.logName(len(c.log)-1), err)
		}
		next.Offset = max(next.Offset, record.JumpTarget(c.ToOffset))
		next.Epoch = max(next.Epoch, epoch)
	}
	return next, nil
}
