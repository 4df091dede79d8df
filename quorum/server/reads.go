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
				r.replyAtEnd(resp)
				return
			}
			key, records := keyOf(r, read, resp), done.Range
			send := func() error { return s.sendRange(r, read, filter, resp, records) }
			l.dueReads[key] = append(l.dueReads[key], logRead{request: r, run: func() error { return s.paceRange(r, records, send) }})
		})
	})
}

func (l *Loop) fetchResponse(done replica.ReadResult) *wire.ClientFetchResponse {
	return &wire.ClientFetchResponse{
		Error: done.Error, HighWatermark: done.HighWatermark, LogStart: done.LogStart,
		ReadReplica: raft.None, Hint: l.hintFor(done.Header),
	}
}

// replyAtEnd responds to a Fetch without records.
func (r *request) replyAtEnd(resp *wire.ClientFetchResponse) {
	if resp.Error == raft.NoError && r.fetchForm() == neverEmpty {
		resp.HighWatermark = r.Body.(*wire.ClientFetchRequest).Offset
	}
	r.reply(resp)
}

func keyOf(r *request, read replica.Read, resp *wire.ClientFetchResponse) readKey {
	return readKey{offset: read.Offset, end: resp.HighWatermark, maxBytes: read.MaxBytes, form: r.fetchForm()}
}

// sendsFromFile reports whether the records of the response to a consumer can go from their file to the connection.
func (r *request) sendsFromFile() bool { return r.Splits() && r.fetchForm() == asStored }

// paceRange calls send. A response that must be copied waits for its turn before the read, when it holds no memory yet.
func (s *server) paceRange(r *request, records *replica.Range, send func() error) error {
	if r.sendsFromFile() {
		return send()
	}
	delay := s.catchUpDelay(records.Size())
	if delay == 0 {
		return send()
	}
	s.host.Go(func() {
		select {
		case <-time.After(delay):
			s.readInBackground(logRead{request: r, run: send})
		case <-s.done:
			r.drop()
		}
	})
	return nil
}

// sendRange reads the records for a consumer's Fetch, and responds.
func (s *server) sendRange(r *request, read replica.Read, filter *wire.Filter, resp *wire.ClientFetchResponse, records *replica.Range) (err error) {
	var found storage.Records
	key := keyOf(r, read, resp)
	key.snapshot, err = records.Compacted()
	switch {
	case err != nil:
	case r.sendsFromFile():
		found, err = s.lastRead.find(s.now(), key, func() (storage.Records, error) { return findIn(records, key.snapshot) })
	default:
		found, err = s.lastRead.find(s.now(), key, func() (storage.Records, error) {
			raw, err := key.form.read(records, key.end)
			return storage.Records{Bytes: raw}, err
		})
	}
	switch {
	case errors.Is(err, replica.ErrOutdated): // a new snapshot has replaced the records
		s.readAgain(r, read, filter)
		return nil
	case err != nil:
		return err
	case key.form == neverEmpty && found.Size() == 0:
		read.Offset = key.end // wait there for a record
		s.readAgain(r, read, filter)
		return nil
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

// readAgain calls serveRead on another goroutine, because posting may block and the caller holds the semaphore s.reading.
func (s *server) readAgain(r *request, read replica.Read, filter *wire.Filter) {
	s.host.Go(func() {
		if s.serveRead(r, read, filter) != nil {
			r.drop()
		}
	})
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
