package record

import (
	"encoding/binary"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// GroupRecord is a key and value of consumer group state that the leader stores in the log. Clients
// never read it. The newest record of each key wins.
//
// Group records travel in a tagged field of a LeaderChange control record. Every release knows that
// record, ignores unknown tagged fields, and ignores a second LeaderChange in an epoch. A new control
// record type would stop every member that is too old to know it.
type GroupRecord struct {
	Key   []byte
	Value []byte // nil deletes the key
}

// GroupSnapshot is the consumer group state of a checkpoint. It is stored in a tagged field of the
// SnapshotHeader.
type GroupSnapshot struct {
	RecordEnd int64         // offset after the last record that clients can see
	Records   []GroupRecord // the current record of every key
}

// groupsTag is the tag of the field that holds group state:
//
//	LeaderChange    records [] {key bytes, value nullable bytes}
//	SnapshotHeader  record end int64, records []
//
// Arrays and bytes use the compact encoding of Kafka's flexible versions.
const groupsTag = 4097

// EncodeGroupRecords encodes group records as a batch for the log. Stamp sets its offset and epoch
// later. The records are carried by a copy of change, the LeaderChange that started the current epoch.
func EncodeGroupRecords(change raft.LeaderChange, timestamp int64, records []GroupRecord) []byte {
	return EncodeControls(0, 0, timestamp, Control{Type: TypeLeaderChange, Record: change, GroupRecords: records})
}

// GroupRecords returns the group records in a batch of the log.
func GroupRecords(b Batch) ([]GroupRecord, error) {
	if !b.IsControl() {
		return nil, nil
	}
	controls, err := DecodeControls(b)
	var records []GroupRecord
	for _, c := range controls {
		records = append(records, c.GroupRecords...)
	}
	return records, err
}

// appendGroupsTag writes the tagged fields of a LeaderChange or SnapshotHeader: the group state, if
// there is any.
func appendGroupsTag(p []byte, c Control) []byte {
	switch {
	case c.Groups != nil:
		return appendTagged(p, groupsTag, appendGroupRecords(binary.BigEndian.AppendUint64(nil, uint64(c.Groups.RecordEnd)), c.Groups.Records))
	case len(c.GroupRecords) > 0:
		return appendTagged(p, groupsTag, appendGroupRecords(nil, c.GroupRecords))
	}
	return append(p, 0)
}

// groupsTag reads what appendGroupsTag writes. It copies the records.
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

func appendGroupRecords(p []byte, records []GroupRecord) []byte {
	p = appendLen(p, len(records))
	for _, n := range records {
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
	var records []GroupRecord
	for range f.array(2) {
		records = append(records, GroupRecord{Key: slices.Clone(f.take(f.array(1))), Value: f.nullable()})
	}
	return records
}

// nullable reads a nullable byte string in the compact encoding, and returns a copy, or nil for null.
func (f *fields) nullable() []byte {
	n := int(f.uvarint())
	if f.bad || n == 0 {
		return nil
	}
	return append([]byte{}, f.take(n-1)...)
}

// tagged reads all tagged fields and returns the value of the given tag, or nil.
func (f *fields) tagged(number uint64) (value []byte) {
	for n := f.uvarint(); n > 0 && !f.bad; n-- {
		tag, v := f.uvarint(), f.take(int(f.uvarint()))
		if tag == number {
			value = v
		}
	}
	return value
}

// appendTagged writes a list of one tagged field.
func appendTagged(p []byte, number uint64, value []byte) []byte {
	return appendTag(append(p, 1), number, value)
}

// appendTag writes a tagged field of a list whose length has been written.
func appendTag(p []byte, number uint64, value []byte) []byte {
	p = binary.AppendUvarint(p, number)
	return append(binary.AppendUvarint(p, uint64(len(value))), value...)
}
