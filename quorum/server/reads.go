package server

import (
	"errors"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// logRead is a client's request, and the function that reads the log and responds to it.
type logRead struct {
	request *request
	run     func() error
}

// serveRead passes a consumer's Fetch to the replica, and responds with the records. filter is nil unless the consumer is a Table.
func (s *server) serveRead(r *request, read replica.Read, filter *wire.Filter) error {
	if filter != nil && filter.Prefix != "" && s.topicMode() == record.Keyed {
		return s.serveFiltered(r, read, filter)
	}
	return s.host.Post(func(l *Loop) {
		ask(l, r, read, func(done replica.ReadResult) {
			resp := l.fetchResponse(done)
			if done.Range == nil {
				r.replyRecords(resp, wire.Extra{}, storage.Records{Bytes: shownTo(r, done.Records)})
				return
			}
			key, records := keyOf(read, resp), done.Range
			l.dueReads[key] = append(l.dueReads[key], logRead{r, func() error { return s.sendRange(r, read, filter, resp, records) }})
		})
	})
}

func (l *Loop) fetchResponse(done replica.ReadResult) *wire.ClientFetchResponse {
	return &wire.ClientFetchResponse{
		Error: done.Error, HighWatermark: done.HighWatermark, LogStart: done.LogStart,
		ReadReplica: raft.None, Hint: l.hintFor(done.Header),
	}
}

func keyOf(read replica.Read, resp *wire.ClientFetchResponse) readKey {
	return readKey{offset: read.Offset, end: resp.HighWatermark, maxBytes: read.MaxBytes}
}

// sendRange reads the records for a consumer's Fetch, and responds.
func (s *server) sendRange(r *request, read replica.Read, filter *wire.Filter, resp *wire.ClientFetchResponse, records *replica.Range) (err error) {
	var found storage.Records
	key := keyOf(read, resp)
	key.snapshot, err = records.Compacted()
	switch {
	case err != nil:
	case r.Splits() && r.Version >= preferredReadReplicaSince:
		found, err = s.lastRead.find(s.now(), key, func() (storage.Records, error) { return findIn(records, key.snapshot) })
	default:
		found.Bytes, err = records.Read()
		found.Bytes = shownTo(r, found.Bytes)
	}
	if errors.Is(err, replica.ErrOutdated) {
		// A new snapshot has replaced the records, so start the read again. Use another goroutine, because
		// posting may block and this one holds the semaphore s.reading.
		s.host.Go(func() {
			if s.serveRead(r, read, filter) != nil {
				r.drop()
			}
		})
		return nil
	}
	if err != nil {
		return err
	}
	resp.Scanned = filter != nil
	if resp.Scanned && read.Offset < key.snapshot.End {
		resp.Scan = wire.Scan{SnapshotEnd: key.snapshot.End, TombstonesFrom: key.snapshot.TombstonesFrom}
	}
	var delay time.Duration
	if found.Section != nil { // only such a response holds no memory while it waits
		delay = s.catchUpDelay(found.Size())
	}
	s.replyAfter(delay, r, resp, found)
	return nil
}

// findIn returns the records of a range, or ErrOutdated unless the topic begins with the given snapshot.
func findIn(records *replica.Range, snapshot storage.Compacted) (storage.Records, error) {
	found, err := records.Find()
	if err != nil {
		return storage.Records{}, err
	}
	if err := records.CheckCompacted(snapshot); err != nil {
		if found.Section != nil {
			found.Section.Close()
		}
		return storage.Records{}, err
	}
	return found, nil
}

// replyAfter responds to a consumer after a delay. It does not block.
func (s *server) replyAfter(delay time.Duration, r *request, resp *wire.ClientFetchResponse, found storage.Records) {
	switch {
	case delay > 0:
		time.AfterFunc(delay, func() { s.replyAfter(0, r, resp, found) })
	case len(found.Bytes) > 0:
		r.in.Reply(s.lastResponse.Encode(r.codec, r.Request, resp, found.Bytes))
	default:
		r.replyRecords(resp, wire.Extra{}, found)
	}
}

// shownTo returns the records to send to the client of r. It hides control records from old clients,
// which would deliver them to the application as data.
func shownTo(r *request, records []byte) []byte {
	if r.Version < preferredReadReplicaSince {
		return record.HideControl(records)
	}
	return records
}

// readsPerGoroutine is how many consumers one goroutine responds to after a commit. A new goroutine costs as much
// as a response, and several of them can use several CPUs.
const readsPerGoroutine = 128

// startReads responds to the consumers that one event has woken. Those that ask for the same records share
// goroutines. Others do not, so that a consumer that reads old records from the disk delays no other.
func (l *Loop) startReads() {
	for _, reads := range l.dueReads {
		for some := range slices.Chunk(reads, readsPerGoroutine) {
			l.readInBackground(some...)
		}
	}
	clear(l.dueReads)
}

// readInBackground runs the reads in order outside the loop, with bounded concurrency.
func (s *server) readInBackground(reads ...logRead) {
	s.host.Go(func() {
		select {
		case s.reading <- struct{}{}:
			defer func() { <-s.reading }()
		case <-s.done:
			for _, read := range reads {
				read.request.drop()
			}
			return
		}
		for _, read := range reads {
			if err := read.run(); err != nil {
				s.failRead(read.request, err)
			}
		}
	})
}

// failRead only closes the connection: the loop uses the disk constantly and detects real disk faults itself.
func (s *server) failRead(r *request, err error) {
	s.Log.Warn("Could not read the log for a client", "peer", r.conn.Remote.String(), "err", err)
	r.in.Close(err)
	_ = s.host.Post((*Loop).Tick) // the replica exits if the read found corruption
}
