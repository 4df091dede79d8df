package record

import (
	"encoding/binary"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// GroupRecord is a key and a value that the leader keeps in the log, and that no client reads. Of each key the newest counts.
//
// Notes ride in a tagged field of a LeaderChange, beside what opens an epoch, because every reader knows that record, passes
// over tagged fields that it does not know, and makes nothing of a second LeaderChange in an epoch. A control record of a kind
// of its own would end every member that is too old to know it.
type GroupRecord struct {
	Key   []byte
	Value []byte // nil: there is none any more
}

// GroupSnapshot is what a checkpoint says of the notes, in a tagged field of its SnapshotHeader.
type GroupSnapshot struct {
	RecordEnd int64         // offset behind the last record that clients see
	Records   []GroupRecord // all that were in force
}

// groupsTag numbers the tagged field.
//
//	LeaderChange    notes [] {key bytes, value nullable bytes}
//	SnapshotHeader  record end int64, notes []
//
// Arrays and bytes are compact as in Kafka's flexible versions.
const groupsTag = 4097

// EncodeGroupRecords makes a batch of notes for the log. Its offset and epoch are written by Stamp. The change repeats the one that
// opened the epoch.
func EncodeGroupRecords(change raft.LeaderChange, timestamp int64, notes []GroupRecord) []byte {
	return EncodeControls(0, 0, timestamp, Control{Type: TypeLeaderChange, Record: change, GroupRecords: notes})
}

// GroupRecords returns the notes in a batch of the log.
func GroupRecords(b Batch) ([]GroupRecord, error) {
	if !b.IsControl() {
		return nil, nil
	}
	controls, err := DecodeControls(b)
	var notes []GroupRecord
	for _, c := range controls {
		notes = append(notes, c.GroupRecords...)
	}
	return notes, err
}

// appendGroupsTag writes the tagged fields of a LeaderChange or a SnapshotHeader: ours, or none.
func appendGroupsTag(p []byte, c Control) []byte {
	switch {
	case c.Groups != nil:
		return appendTagged(p, groupsTag, appendGroupRecords(binary.BigEndian.AppendUint64(nil, uint64(c.Groups.RecordEnd)), c.Groups.Records))
	case len(c.GroupRecords) > 0:
		return appendTagged(p, groupsTag, appendGroupRecords(nil, c.GroupRecords))
	}
	return append(p, 0)
}

// groupsTag reads what appendOwn writes. Notes are copied.
func (f *fields) groupsTag(c *Control) {
	value := f.tagged(groupsTag)
	if f.bad || value == nil {
		return
	}
	in := fields{p: value}
	if c.Type == TypeSnapshotHeader {
		c.Groups = &GroupSnapshot{RecordEnd: in.int64(), Records: in.groupRecords()}
	} else {
		c.GroupRecords = in.groupRecords()
	}
	f.bad = in.bad || len(in.p) > 0
}

func appendGroupRecords(p []byte, notes []GroupRecord) []byte {
	p = appendLen(p, len(notes))
	for _, n := range notes {
		p = append(appendLen(p, len(n.Key)), n.Key...)
		if n.Value == nil {
			p = append(p, 0)
			continue
		}
		p = append(appendLen(p, len(n.Value)), n.Value...)
	}
	return p
}

func (f *fields) groupRecords() []GroupRecord {
	var notes []GroupRecord
	for range f.array(2) {
		notes = append(notes, GroupRecord{Key: slices.Clone(f.take(f.array(1))), Value: f.nullable()})
	}
	return notes
}

// nullable copies compact bytes; nil stands for null.
func (f *fields) nullable() []byte {
	n := int(f.uvarint())
	if f.bad || n == 0 {
		return nil
	}
	return append([]byte{}, f.take(n-1)...)
}

// tagged reads tagged fields and returns the one with that number; nil if there is none.
func (f *fields) tagged(number uint64) (value []byte) {
	for n := f.uvarint(); n > 0 && !f.bad; n-- {
		tag, v := f.uvarint(), f.take(int(f.uvarint()))
		if tag == number {
			value = v
		}
	}
	return value
}

// appendTagged writes one tagged field.
func appendTagged(p []byte, number uint64, value []byte) []byte {
	p = binary.AppendUvarint(append(p, 1), number)
	return append(binary.AppendUvarint(p, uint64(len(value))), value...)
}
