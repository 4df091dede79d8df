package server

import (
	"errors"
	"slices"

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

// serveRead passes a consumer's Fetch to the replica, and responds with the records.
func (s *server) serveRead(r *request, read replica.Read) error {
	return s.host.Post(func(l *Loop) {
		ask(l, r, read, func(done replica.ReadResult) {
			resp := &wire.ClientFetchResponse{
				Error: done.Error, HighWatermark: done.HighWatermark, LogStart: done.LogStart,
				ReadReplica: raft.None, Hint: l.hintFor(done.Header),
			}
			if done.Range == nil {
				r.replyRecords(resp, wire.Extra{}, storage.Records{Bytes: shownTo(r, done.Records)})
				return
			}
			key, records := keyOf(read, resp), done.Range
			l.dueReads[key] = append(l.dueReads[key], logRead{r, func() error { return s.sendRange(r, read, resp, records) }})
		})
	})
}

func keyOf(read replica.Read, resp *wire.ClientFetchResponse) readKey {
	return readKey{read.Offset, resp.HighWatermark, read.MaxBytes}
}

// sendRange reads the records for a consumer's Fetch, and responds.
func (s *server) sendRange(r *request, read replica.Read, resp *wire.ClientFetchResponse, records *replica.Range) (err error) {
	var found storage.Records
	if r.Splits() && r.Version >= preferredReadReplicaSince {
		found, err = s.lastRead.find(s.now(), keyOf(read, resp), records.Find)
	} else {
		found.Bytes, err = records.Read()
		found.Bytes = shownTo(r, found.Bytes)
	}
	if errors.Is(err, replica.ErrOutdated) {
		// A new snapshot has replaced the records, so start the read again. Use another goroutine, because
		// posting may block and this one holds the semaphore s.reading.
		s.host.Go(func() {
			if s.serveRead(r, read) != nil {
				r.drop()
			}
		})
		return nil
	}
	switch {
	case err != nil:
		return err
	case len(found.Bytes) > 0:
		r.in.Reply(s.lastResponse.Encode(r.codec, r.Request, resp, found.Bytes))
	default:
		s.replyPaced(r, resp, found)
	}
	return nil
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

// readInBackground runs the reads in order outside the loop, with bounded concurrency. A failed read only closes
// the connection: the loop uses the disk constantly and detects real disk faults itself.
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
				s.Log.Warn("Could not read the log for a client", "peer", read.request.conn.Remote.String(), "err", err)
				read.request.in.Close(err)
				_ = s.host.Post((*Loop).Tick) // the replica exits if the read found corruption
			}
		}
	})
}
