package backup

import (
	"context"
	"errors"
	"fmt"
	"hash"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// A replay downloads objects ahead of the one that it is writing, up to prefetchObjects and
// prefetchBytes.
const (
	prefetchObjects = parallelRequests
	prefetchBytes   = 4 * (pieceBytes + 4096)
)

// replayer writes a chain into an empty, open directory.
type replayer struct {
	store    store.Store
	keys     Keys
	progress func(done, total int64) // may be nil

	// compact allows compaction when the volume runs short of space. A chain's log can be larger than a
	// member's volume.
	compact         bool
	deleteRetention time.Duration
	// digest, if set, hashes the bodies of all objects. The replayer then also reads the objects that
	// contain only marks, which it otherwise skips.
	digest hash.Hash

	dir      *storage.Dir
	groups   *state.Groups
	download *storage.Download
	epoch    raft.Epoch // of the last batch or the snapshot
}

// part is an object to replay.
type part struct {
	name  string
	size  int64
	sum   string // the checksum from the manifest; empty for objects that are not part of the base
	entry int    // how many of the chain's log objects are usable if this one is damaged
}

// replay writes the chain into dir, up to the point p. If it fails, good is how many of the chain's
// log objects are known to be usable.
func (r *replayer) replay(ctx context.Context, dir *storage.Dir, p Point) (good int, err error) {
	m, err := r.manifest(ctx, p.Chain)
	if err != nil {
		return 0, err
	}
	r.dir = dir
	r.groups = state.NewGroups()
	r.epoch = m.SnapshotEpoch
	if m.SnapshotPieces > 0 {
		if r.download, err = dir.BeginDownload(raft.OffsetAndEpoch{Offset: m.SnapshotOffset, Epoch: m.SnapshotEpoch}); err != nil {
			return 0, err
		}
		defer r.download.Discard()
	}
	parts, total := r.parts(p, m)
	decoder, done := newDecoder(), int64(0)
	err = r.each(ctx, parts, func(i int, o *object) error {
		body, err := decoder.decode(o)
		if err != nil {
			return err
		}
		if r.digest != nil {
			r.digest.Write(body)
		}
		if i < m.SnapshotPieces {
			err = r.writeSnapshot(o.Name, body, i == m.SnapshotPieces-1, m.SnapshotOffset)
		} else {
			err = r.writeLog(o.Name, body, p.Offset)
		}
		done += parts[i].size
		if r.progress != nil {
			r.progress(done, total)
		}
		if err == nil && i+1 < len(parts) {
			good = parts[i+1].entry
		}
		return err
	})
	if err == nil && dir.Log.End() != p.Offset {
		err = damaged(p.Chain.path(), "has a log that ends at offset %d, not %d", dir.Log.End(), p.Offset)
	}
	if err == nil && r.epoch > p.Chain.Epoch {
		err = damaged(p.Chain.path(), "has a log that ends in epoch %d, not %d", r.epoch, p.Chain.Epoch)
	}
	return good, err
}

// manifest fetches a chain's manifest again, this time with the keys. The catalog's copy is not authenticated.
func (r *replayer) manifest(ctx context.Context, c *Chain) (*manifest, error) {
	o, err := r.get(ctx, part{name: c.logName(0)})
	if err != nil {
		return nil, err
	}
	if o.Manifest == nil {
		return nil, damaged(o.Name, "is not a manifest")
	}
	return o.Manifest, nil
}

func (r *replayer) parts(p Point, m *manifest) (parts []part, total int64) {
	c := p.Chain
	for i, piece := range m.Pieces {
		size := max(piece.Size, c.others[baseName(i)]) // a false size must not let the downloads exceed prefetchBytes
		parts = append(parts, part{name: c.path() + "/" + baseName(i), size: size, sum: piece.Sum})
	}
	for i := 1; i < c.intact; i++ {
		if before := c.log[i-1].end; r.digest != nil || before < p.Offset && before < c.log[i].end {
			parts = append(parts, part{name: c.logName(i), size: c.log[i].size, entry: i})
		}
	}
	for _, part := range parts {
		total += part.size
	}
	return parts, total
}

// each downloads parts concurrently and visits them in order.
func (r *replayer) each(ctx context.Context, parts []part, visit func(i int, o *object) error) error {
	var downloads sync.WaitGroup
	defer downloads.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		o   *object
		err error
	}
	var window []chan result
	var bytes int64
	for i, current := range parts {
		for _, next := range parts[i+len(window) : min(i+prefetchObjects, len(parts))] {
			if len(window) > 0 && bytes+next.size > prefetchBytes {
				break
			}
			done := make(chan result, 1)
			downloads.Go(func() {
				o, err := r.get(ctx, next)
				done <- result{o, err}
			})
			window, bytes = append(window, done), bytes+next.size
		}
		got := <-window[0]
		window, bytes = window[1:], bytes-current.size
		if got.err != nil {
			return got.err
		}
		if err := errors.Join(visit(i, got.o), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// eachBatch visits the batches of parts in order. It fails at a piece of a snapshot that ends inside a batch.
func (r *replayer) eachBatch(ctx context.Context, parts []part, visit func(record.Batch) error) error {
	decoder := newDecoder()
	return r.each(ctx, parts, func(_ int, o *object) error {
		body, err := decoder.decode(o)
		if err != nil {
			return err
		}
		for b, err := range record.All(body) {
			if err != nil {
				return err
			}
			if err := visit(b); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *replayer) get(ctx context.Context, p part) (*object, error) {
	o, err := fetch(ctx, r.store, p.name)
	if err != nil {
		return nil, err
	}
	if p.sum != "" && o.sum != p.sum {
		return nil, damaged(p.name, "is not the object that the manifest lists")
	}
	return o, o.decrypt(r.keys)
}

func (r *replayer) writeSnapshot(name string, body []byte, last bool, offset int64) error {
	if err := r.download.Append(body); err != nil || !last {
		return err
	}
	if _, err := r.download.Verify(nil); errors.Is(err, record.ErrCorrupt) || errors.Is(err, record.ErrShort) {
		return damaged(name, "ends an invalid snapshot: %v", err)
	} else if err != nil {
		return err
	}
	r.groups.Begin(offset, r.download.Groups())
	return r.dir.Install(r.download, true)
}

// writeLog appends the batches that end at or before upTo. It checks them first, because Log.Append panics on a gap.
func (r *replayer) writeLog(name string, body []byte, upTo int64) error {
	end, size := r.dir.Log.End(), 0
	for size < len(body) && end < upTo {
		b, err := record.Parse(body[size:])
		if err == nil {
			_, err = record.Summary(b)
		}
		switch {
		case err != nil:
			return damaged(name, "has an invalid batch at offset %d: %v", end, err)
		case b.BaseOffset != end || b.Epoch < r.epoch || b.NextOffset() > upTo:
			return damaged(name, "has offsets %d to %d of epoch %d, where the log continues at offset %d of epoch %d",
				b.BaseOffset, b.LastOffset(), b.Epoch, end, r.epoch)
		}
		r.groups.Append(b)
		end = b.NextOffset()
		size += b.Size
		r.epoch = b.Epoch
	}
	if size == 0 {
		return nil
	}
	r.groups.Committed(end)
	if err := r.dir.Log.Append(0, body[:size]); err != nil {
		return err
	}
	return r.compactIfTight()
}

// compactIfTight compacts the log when space is running short, before there is too little for the new
// snapshot. If there is enough space, it leaves compaction to the member that starts on the directory.
func (r *replayer) compactIfTight() error {
	if !r.compact {
		return nil
	}
	var snapshot int64
	if all := r.dir.Checkpoints(); len(all) > 0 {
		snapshot = all[len(all)-1].Size
	}
	space, err := r.dir.Free()
	uncovered := r.dir.Uncovered()
	if err != nil || space.Free-r.dir.Reserve() > snapshot+2*uncovered+maxBodyBytes || uncovered < snapshot/8 {
		return err
	}
	end, err := r.dir.Log.Flush()
	if err != nil {
		return err
	}
	c, err := r.dir.BeginCompaction(storage.CompactOptions{
		UpTo: end, Now: time.Now().UnixMilli(), DeleteRetention: r.deleteRetention, Groups: r.groups.Snapshot(),
	})
	if err == nil {
		_, err = c.Run()
	}
	if err != nil {
		return fmt.Errorf("compact the log: %w", err)
	}
	if cleaning := r.dir.BeginClean(storage.CleanOptions{HighWatermark: end, MaxBytes: 1}); cleaning != nil {
		cleaning.Hurry() // a restore has no appends to protect
		return cleaning.Run()
	}
	return nil
}

func isStoreError(err error) bool {
	_, ok := errors.AsType[*StoreError](err)
	return ok
}

func isDamage(err error) bool {
	_, ok := errors.AsType[*DamageError](err)
	return ok
}
