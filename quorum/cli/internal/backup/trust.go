package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// maxJump limits how far a restore advances the offsets, because the gap takes memory and disk space. It is enough for 5,000
// restores of one quorum.
const maxJump = 10_000 * record.JumpUnit

// ChooseConfirmed is Choose, but also reads and authenticates the object from which each point has its time and offset.
// Choose may know that object only by its name, which anyone with write access to the store can make up. An object's header
// repeats its name.
func (c *Catalog) ChooseConfirmed(ctx context.Context, r Request, keys Keys) ([]Point, error) {
	points, err := c.Choose(ctx, r, keys)
	points = slices.DeleteFunc(points, func(p Point) bool {
		_, problem := (&chooser{catalog: c, keys: keys}).read(ctx, p.Chain, p.source)
		err = cmp.Or(err, problem)
		return problem != nil
	})
	if len(points) == 0 {
		return nil, err
	}
	return points, nil
}

// Latest returns the point that a restore without options would choose. It needs no key.
func (c *Catalog) Latest(ctx context.Context, keys Keys) (Point, error) {
	points, err := c.ChooseConfirmed(ctx, Request{}, keys)
	if damage, ok := errors.AsType[*DamageError](err); ok && damage.WrongKey && keys == nil {
		points, err = c.Choose(ctx, Request{}, keys) // the object is intact as far as its checksum tells
	}
	if err != nil {
		return Point{}, err
	}
	_, err = jump(points[0], c.chains)
	return points[0], err
}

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
