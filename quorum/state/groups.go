package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// Groups is what one replica knows of the notes in its log (see record.Note), and of where its last record ends. It follows the
// log as Producers does. But what stands at or above the high watermark counts for nothing yet, so nothing is ever undone.
type Groups struct {
	values    map[string][]byte
	bytes     int
	recordEnd int64
	complete  bool

	// What stands at or above the high watermark, in order.
	dataEnds []int64 // ends of batches of records
	batches  []groupBatch
}

// groupBatch is a batch of notes.
type groupBatch struct {
	end     int64
	records []record.GroupRecord
}

// ResetKey is the key of a note that ends all notes before it. Those that still count follow in the same batch. So a replica
// learns them whose checkpoint says nothing of notes.
const ResetKey = ""

// NewGroups returns those of an empty log.
func NewGroups() *Groups { return &Groups{values: map[string][]byte{}, complete: true} }

// Begin says that the log begins behind a checkpoint that ends there, and what that says of notes: nil if whoever made it
// did not know them. What was appended before stays.
func (n *Groups) Begin(end int64, book *record.GroupSnapshot) {
	n.values, n.bytes = map[string][]byte{}, 0
	n.recordEnd, n.complete = end, book != nil
	if book != nil {
		n.recordEnd = book.RecordEnd
		n.apply(book.Records)
	}
}

// Append follows the log: the batch, which was checked before, stands there now.
func (n *Groups) Append(b record.Batch) {
	if !b.IsControl() {
		n.dataEnds = append(n.dataEnds, b.NextOffset())
		return
	}
	notes, err := record.GroupRecords(b)
	if err != nil {
		panic(fmt.Sprintf("control batch at offset %d, checked before: %v", b.BaseOffset, err))
	}
	if len(notes) > 0 {
		n.batches = append(n.batches, groupBatch{b.NextOffset(), notes})
	}
}

// Committed tells that everything below the high watermark counts from now on.
func (n *Groups) Committed(highWatermark int64) {
	passed, _ := slices.BinarySearch(n.dataEnds, highWatermark+1)
	if passed > 0 {
		n.recordEnd = max(n.recordEnd, n.dataEnds[passed-1])
		n.dataEnds = rest(n.dataEnds, passed)
	}
	passed = 0
	for passed < len(n.batches) && n.batches[passed].end <= highWatermark {
		n.apply(n.batches[passed].records)
		passed++
	}
	n.batches = rest(n.batches, passed)
}

// rest is a slice without its first elements. An empty one lets the array go.
func rest[E any](s []E, from int) []E {
	if from == len(s) {
		return nil
	}
	return s[from:]
}

// Truncate follows the log: everything at and beyond offset is gone. That is never below the high watermark.
func (n *Groups) Truncate(offset int64) {
	kept, _ := slices.BinarySearch(n.dataEnds, offset+1)
	n.dataEnds = n.dataEnds[:kept]
	n.batches = slices.DeleteFunc(n.batches, func(b groupBatch) bool { return b.end > offset })
}

func (n *Groups) apply(notes []record.GroupRecord) {
	for _, note := range notes {
		key := string(note.Key)
		if key == ResetKey {
			n.values, n.bytes, n.complete = map[string][]byte{}, 0, true
			continue
		}
		if before, known := n.values[key]; known {
			n.bytes -= len(key) + len(before)
			delete(n.values, key)
		}
		if note.Value != nil {
			n.bytes += len(key) + len(note.Value)
			n.values[key] = note.Value
		}
	}
}

// Value is the newest note of a key; nil if there is none.
func (n *Groups) Value(key string) []byte { return n.values[key] }

// All lists the notes by key.
func (n *Groups) All() []record.GroupRecord {
	all := make([]record.GroupRecord, 0, len(n.values))
	for _, key := range slices.Sorted(maps.Keys(n.values)) {
		all = append(all, record.GroupRecord{Key: []byte(key), Value: n.values[key]})
	}
	return all
}

// Bytes is the size of all keys and values.
func (n *Groups) Bytes() int { return n.bytes }

// Complete reports whether no note can be missing.
func (n *Groups) Complete() bool { return n.complete }

// RecordEnd is the offset behind the last record below the high watermark: what clients take for the end of the topic.
func (n *Groups) RecordEnd() int64 { return n.recordEnd }

// Snapshot is what the next checkpoint says of the notes; nil if some may be missing. It may hold newer ones than the checkpoint's
// log: whoever begins with that reads them once more.
func (n *Groups) Snapshot() *record.GroupSnapshot {
	if !n.complete {
		return nil
	}
	return &record.GroupSnapshot{Records: n.All(), RecordEnd: n.recordEnd}
}
