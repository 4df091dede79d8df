package backup

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

const (
	// idleInterval is how often an object is stored while there are no new records, only new marks.
	idleInterval   = time.Minute
	marksPerObject = 3600
	maxRetryPause  = 30 * time.Second
)

// chainWriter writes one chain, one object at a time, on its own goroutine.
type chainWriter struct {
	*process
	observer      *observer
	history, name string
	base          observedMark
	key           Key
	started       time.Time

	written atomic.Pointer[written] // what has been stored so far; nil until the manifest is stored
	damaged atomic.Bool             // the last check of this chain found damage
	closing chan struct{}           // closed to make the writer store what remains and end
	done    chan struct{}
	err     error // why the writer ended; set before the channel done is closed

	// Only the writer's goroutine uses the fields below.
	encoder *encoder
	buffer  []byte
	digest  hash.Hash
	end     raft.OffsetAndEpoch // the end of the log that has been read from the observer
	lastCRC uint32
	mark    mark // the last mark that was stored
	putAt   time.Time
}

// written describes what a chainWriter has stored so far.
type written struct {
	last                logEntry
	digest              []byte // SHA-256 of all object bodies, as they were read from the observer
	baseBytes, logBytes int64
}

func (p *process) newChain(o *observer, base observedMark) *chainWriter {
	var random [4]byte
	rand.Read(random[:])
	return &chainWriter{
		process: p, observer: o, base: base, key: p.currentKeys().current(), started: time.Now(),
		history: strings.ReplaceAll(o.clusterID, "/", "_") + "." + p.Writer,
		name:    fmt.Sprintf("%s-%x", unixMilli(base.Time).Format(chainTimeLayout), random),
		closing: make(chan struct{}), done: make(chan struct{}),
		digest: sha256.New(), end: base.snapshot,
	}
}

func (w *chainWriter) path() string { return w.history + "/" + w.name }

// run writes the base, and then the log until the chain is closed or the observer no longer has the next batch.
func (w *chainWriter) run(ctx context.Context) error {
	w.encoder, w.buffer = newEncoder(w.key), make([]byte, pieceBytes+pieceBytes/8)
	// Free the buffers, because the chainWriter stays in memory until its chain has been checked.
	defer func() { w.encoder, w.buffer = nil, nil }()
	if err := w.writeBase(ctx); err != nil {
		return err
	}
	ticker := time.NewTicker(w.Interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if err := w.writeLog(ctx, false); err != nil {
				return err
			}
		case <-w.closing:
			return w.writeLog(ctx, true)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (w *chainWriter) writeBase(ctx context.Context) error {
	dir, _ := w.observer.position()
	snapshot := w.base.snapshot
	m := &manifest{Owner: w.Owner, Origin: w.observer.clusterID, Topic: w.Topic, SnapshotOffset: snapshot.Offset, SnapshotEpoch: snapshot.Epoch}
	if origin, err := originOf(dir); err != nil {
		return err
	} else if origin != "" {
		m.Origin = origin
	}
	var total int64
	putPiece := func(body []byte) error {
		encoded, err := w.put(ctx, baseName(len(m.Pieces)), header{}, body)
		m.Pieces = append(m.Pieces, piece{Size: int64(len(encoded)), Sum: sumOf(encoded)})
		total += int64(len(body))
		w.Progress("storing", total)
		return err
	}
	// The first read returns the snapshot's size. Until then, size only needs to be positive if there is a
	// snapshot, which its offset is.
	for size := snapshot.Offset; total < size; m.SnapshotPieces++ {
		body, fileSize, err := dir.ReadCheckpoint(w.buffer, snapshot, total, pieceBytes)
		size = fileSize
		if err == nil {
			err = putPiece(body)
		}
		if err != nil {
			return err
		}
	}
	for w.end.Offset < w.base.Offset {
		body, err := w.read(dir, w.base.Offset)
		if err == nil {
			err = putPiece(body)
		}
		if err != nil {
			return err
		}
	}
	m.LastCRC = w.lastCRC
	return w.putLog(ctx, written{baseBytes: total}, header{Manifest: m, Marks: []mark{w.base.mark}}, nil)
}

// originOf returns the cluster id of the original quorum from which this quorum was restored, or "" if
// it was not restored.
func originOf(dir *storage.Dir) (string, error) {
	var newest storage.CheckpointInfo
	if all := dir.Checkpoints(); len(all) > 0 {
		newest = all[len(all)-1]
	}
	restored, err := readRestored(dir, newest, dir.Log.End())
	if restored == nil {
		return "", err
	}
	return restored.Origin, err
}

// writeLog stores everything that is committed now.
func (w *chainWriter) writeLog(ctx context.Context, final bool) error {
	dir, committed := w.observer.position()
	for more := true; more; {
		body, err := w.read(dir, committed)
		if err != nil {
			return err
		}
		marks := w.observer.marksAfter(w.mark, w.end.Offset, marksPerObject)
		if len(body) == 0 && !final && (len(marks) == 0 || time.Since(w.putAt) < idleInterval-w.Interval/2) {
			return nil
		}
		more = w.end.Offset < committed || len(marks) == marksPerObject
		if len(marks) == 0 {
			marks = []mark{w.mark}
		}
		next := *w.written.Load()
		next.last.number++
		if err := w.putLog(ctx, next, header{Marks: marks, Final: final && !more}, body); err != nil {
			return err
		}
	}
	return nil
}

// read returns the next batches of the observer's log. It uses Log.Read, because the methods of Dir would silently fall back
// to the compacted snapshot where the log is gone.
func (w *chainWriter) read(dir *storage.Dir, upTo int64) ([]byte, error) {
	if w.end.Offset >= upTo {
		return nil, nil
	}
	body, err := dir.Log.Read(w.buffer, w.end.Offset, pieceBytes, upTo)
	if err != nil {
		return nil, err
	}
	from := w.end.Offset
	for h, err := range record.Headers(body) {
		if err != nil {
			return nil, fmt.Errorf("read the observer's log at offset %d: %w", w.end.Offset, err)
		}
		if h.BaseOffset != w.end.Offset {
			break
		}
		w.end, w.lastCRC = raft.OffsetAndEpoch{Offset: h.NextOffset(), Epoch: h.Epoch}, h.CRC
	}
	if w.end.Offset == from {
		return nil, fmt.Errorf("the observer's log has no batch from offset %d that ends by %d", from, upTo)
	}
	return body, nil
}

func (w *chainWriter) putLog(ctx context.Context, next written, h header, body []byte) error {
	last := h.Marks[len(h.Marks)-1]
	next.last.end = w.end.Offset
	next.last.epoch = w.end.Epoch
	next.last.time = last.Time
	if _, err := w.put(ctx, next.last.name(), h, body); err != nil {
		return err
	}
	next.digest, next.logBytes = w.digest.Sum(nil), next.logBytes+int64(len(body))
	w.mark, w.putAt = last, time.Now()
	previous := w.written.Swap(&next)
	w.health.stored(w.history, next.last)

	if previous != nil && store.Lost(w.Store, w.path()+"/"+previous.last.name()) {
		w.checker.enqueue(w) // nothing after the gap can be restored, so do not wait for the regular check
	}
	return nil
}

// put retries with the same name and bytes until the object is stored, so an attempt that lands late or twice is harmless.
func (w *chainWriter) put(ctx context.Context, name string, h header, body []byte) ([]byte, error) {
	h.Name = w.path() + "/" + name
	w.digest.Write(body)
	encoded := w.encoder.encode(h, body)
	closing := w.closing
	for attempt, pause := 1, time.Second; ; attempt, pause = attempt+1, min(2*pause, maxRetryPause) {
		attemptCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		err := w.Store.Put(attemptCtx, h.Name, encoded)
		cancel()
		if ctx.Err() != nil && err != nil {
			return encoded, context.Cause(ctx)
		} else if err == nil {
			w.health.report(putFailing, nil)
			return encoded, nil
		}
		err = &StoreError{Operation: "put", Err: err}
		w.health.report(putFailing, err)
		if attempt == w.putAttempts {
			return encoded, err
		}
		select {
		case <-time.After(pause):
		case <-closing: // retry sooner, because the process may be about to exit
			closing, pause = nil, time.Second/2
		case <-ctx.Done():
		}
	}
}

// logGone reports whether a chain ended because the observer deleted or replaced what the chain needed next.
func logGone(err error) bool {
	return slices.ContainsFunc([]error{storage.ErrOffset, storage.ErrNoCheckpoint}, func(gone error) bool { return errors.Is(err, gone) })
}
