package record

import (
	"encoding/binary"
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// ControlType is the kind of a control record, as its key names it.
type ControlType int16

// The control records of KRaft. Types 0 and 1 are transaction markers, which are not supported.
const (
	TypeLeaderChange   ControlType = 2
	TypeSnapshotHeader ControlType = 3
	TypeSnapshotFooter ControlType = 4
	TypeKRaftVersion   ControlType = 5
	TypeVoters         ControlType = 6
)

func (t ControlType) String() string {
	switch t {
	case TypeLeaderChange:
		return "LeaderChange"
	case TypeSnapshotHeader:
		return "SnapshotHeader"
	case TypeSnapshotFooter:
		return "SnapshotFooter"
	case TypeKRaftVersion:
		return "KRaftVersion"
	case TypeVoters:
		return "Voters"
	}
	return fmt.Sprintf("control type %d", int16(t))
}

// Control is a control record of any kind, in a log or in a checkpoint.
type Control struct {
	Type   ControlType
	Offset int64
	Record raft.ControlRecord // nil for SnapshotHeader and SnapshotFooter
	// LastContainedLogTimestamp is set in a SnapshotHeader. It is the append time of the last record that
	// the snapshot covers, in milliseconds since 1970.
	LastContainedLogTimestamp int64
	// Sum is the CRC-32C of all bytes of a checkpoint before the footer's batch. It is set in a
	// SnapshotFooter if Summed is true, and stored in a tagged field that Kafka ignores. It protects the
	// base offsets and epochs of the batches. Their own CRCs do not cover those fields, and the gaps that
	// compaction leaves make it impossible to check them against the previous batch.
	Sum    uint32
	Summed bool
	// TombstonesFrom may be set in a SnapshotFooter that has a Sum. No tombstone from this offset on has expired. It is stored in a
	// tagged field that Kafka ignores.
	TombstonesFrom *int64

	// Epoch is set in the LeaderChange that starts an epoch, and is 0 if absent. It repeats the epoch from
	// the batch's header, which the CRC does not cover, in a place that the CRC does cover. It is stored
	// in a tagged field that Kafka ignores.
	Epoch raft.Epoch

	GroupRecords []GroupRecord  // in a LeaderChange that carries consumer group state
	Groups       *GroupSnapshot // in a SnapshotHeader; nil if the checkpoint has no group state
}

// sumTag is the tag of the SnapshotFooter field that holds Sum.
const sumTag = 4096

// epochTag is the tag of the LeaderChange field that holds Epoch.
const epochTag = 4098

// tombstonesTag is the tag of the SnapshotFooter field that holds TombstonesFrom.
const tombstonesTag = 4099

// EncodeControl encodes one or more control records as a batch, as Kafka does. All get the same
// timestamp (milliseconds since 1970).
func EncodeControl(base int64, epoch raft.Epoch, timestamp int64, records ...raft.ControlRecord) []byte {
	return EncodeControls(base, epoch, timestamp, controlsOf(records)...)
}

// EncodeLeaderControl is like EncodeControl, but also sets Control.Epoch in a LeaderChange.
func EncodeLeaderControl(base int64, epoch raft.Epoch, timestamp int64, records ...raft.ControlRecord) []byte {
	controls := controlsOf(records)
	for i, c := range controls {
		if c.Type == TypeLeaderChange {
			controls[i].Epoch = epoch
		}
	}
	return EncodeControls(base, epoch, timestamp, controls...)
}

func controlsOf(records []raft.ControlRecord) []Control {
	controls := make([]Control, len(records))
	for i, r := range records {
		controls[i] = Control{Record: r}
		switch r.(type) {
		case raft.LeaderChange:
			controls[i].Type = TypeLeaderChange
		case raft.KRaftVersion:
			controls[i].Type = TypeKRaftVersion
		case raft.Voters:
			controls[i].Type = TypeVoters
		default:
			panic(fmt.Sprintf("control record of type %T", r))
		}
	}
	return controls
}

// EncodeControls is like EncodeControl, but also accepts the header and footer records of a
// checkpoint.
func EncodeControls(base int64, epoch raft.Epoch, timestamp int64, records ...Control) []byte {
	if len(records) == 0 {
		panic("control batch without a record") // Kafka refuses it too
	}
	b := NewBuilder(timestamp, None)
	b.h.Attributes |= attrControl
	for _, c := range records {
		b.Append(timestamp, controlKey(c.Type), appendControl(nil, c))
	}
	h := b.h
	h.BaseOffset = base
	h.Epoch = epoch
	h.LastOffsetDelta = h.Count - 1
	return appendBatch(make([]byte, 0, b.Size()), h, b.records)
}

// DecodeControl decodes the control records that are valid in a log. Any other type is ErrUnknown.
func DecodeControl(b Batch) ([]raft.ControlRecord, error) {
	controls, err := DecodeControls(b)
	if err != nil {
		return nil, err
	}
	records := make([]raft.ControlRecord, len(controls))
	for i, c := range controls {
		if c.Record == nil {
			return nil, fmt.Errorf("offset %d: %w: %s in a log", c.Offset, ErrUnknown, c.Type)
		}
		records[i] = c.Record
	}
	return records, nil
}

// DecodeControls reads the records of a control batch.
func DecodeControls(b Batch) ([]Control, error) {
	if !b.IsControl() {
		return nil, corrupt("batch at offset %d holds no control records", b.BaseOffset)
	}
	if b.Count == 0 {
		return nil, corrupt("control batch at offset %d is empty", b.BaseOffset)
	}
	var controls []Control
	for r, err := range b.Records() {
		if err != nil {
			return nil, err
		}
		c, err := decodeControl(r)
		if err != nil {
			return nil, fmt.Errorf("offset %d: %w", r.Offset, err)
		}
		controls = append(controls, c)
	}
	return controls, nil
}

func controlKey(t ControlType) []byte { return []byte{0, 0, byte(t >> 8), byte(t)} }

func decodeControl(r Record) (Control, error) {
	if len(r.Key) < 4 || int16(binary.BigEndian.Uint16(r.Key)) < 0 {
		return Control{}, corrupt("control key %x", r.Key)
	}
	c := Control{Type: ControlType(binary.BigEndian.Uint16(r.Key[2:])), Offset: r.Offset}
	f := fields{p: r.Value}
	version := f.int16()
	// Version 1 of LeaderChange adds the voters' directory ids. Kafka defines it but never writes it.
	if version != 0 && (c.Type != TypeLeaderChange || version != 1) {
		if f.bad {
			return Control{}, corrupt("%s of %d bytes", c.Type, len(r.Value))
		}
		return Control{}, fmt.Errorf("%w: %s version %d", ErrUnknown, c.Type, version)
	}
	switch c.Type {
	case TypeLeaderChange:
		lc := raft.LeaderChange{Leader: raft.NodeID(f.int32())}
		for _, ids := range []*[]raft.NodeID{&lc.Voters, &lc.Granting} {
			for range f.array(5) {
				*ids = append(*ids, raft.NodeID(f.int32()))
				if version == 1 {
					f.take(16)
				}
				f.tags()
			}
		}
		c.Record = lc
		tags := f // read from a copy, because f.groupsTag reads the tagged fields again below
		if value := tags.tagged(epochTag); len(value) == 4 {
			c.Epoch = raft.Epoch(binary.BigEndian.Uint32(value))
		}
	case TypeSnapshotHeader:
		c.LastContainedLogTimestamp = f.int64()
	case TypeSnapshotFooter:
		tags := f // read from a copy, because the tagged fields are read again below
		if value := tags.tagged(tombstonesTag); len(value) == 8 {
			c.TombstonesFrom = new(int64(binary.BigEndian.Uint64(value)))
		}
		if value := f.tagged(sumTag); len(value) == 4 {
			c.Sum, c.Summed = binary.BigEndian.Uint32(value), true
		}
	case TypeKRaftVersion:
		c.Record = raft.KRaftVersion{Version: f.int16()}
	case TypeVoters:
		var voters []raft.Voter
		for range f.array(27) {
			voters = append(voters, f.voter())
		}
		set, err := raft.NewVoterSet(voters...)
		if err != nil && !f.bad {
			return Control{}, corrupt("%v", err)
		}
		c.Record = raft.Voters{Set: set}
	default:
		return Control{}, fmt.Errorf("%w: %s", ErrUnknown, c.Type)
	}
	switch c.Type {
	case TypeLeaderChange, TypeSnapshotHeader:
		f.groupsTag(&c)
	case TypeSnapshotFooter:
	default:
		f.tags()
	}
	if f.bad || len(f.p) > 0 {
		return Control{}, corrupt("%s of %d bytes, %d left over", c.Type, len(r.Value), len(f.p))
	}
	return c, nil
}

// appendControl appends the value of a control record: the version, which is always 0, and then the
// fields in Kafka's flexible encoding.
func appendControl(p []byte, c Control) []byte {
	be := binary.BigEndian
	p = be.AppendUint16(p, 0)
	switch r := c.Record.(type) {
	case raft.LeaderChange:
		p = be.AppendUint32(p, uint32(r.Leader))
		for _, ids := range [][]raft.NodeID{r.Voters, r.Granting} {
			p = appendLen(p, len(ids))
			for _, id := range ids {
				p = append(be.AppendUint32(p, uint32(id)), 0)
			}
		}
		if c.Epoch > 0 {
			return appendTagged(p, epochTag, be.AppendUint32(nil, uint32(c.Epoch)))
		}
	case raft.KRaftVersion:
		p = be.AppendUint16(p, uint16(r.Version))
	case raft.Voters:
		p = appendLen(p, len(r.Set))
		for _, v := range r.Set {
			p = be.AppendUint32(p, uint32(v.Key.ID))
			p = append(p, v.Key.DirectoryID[:]...)
			p = appendLen(p, len(v.Endpoints))
			for _, e := range v.Endpoints {
				p = append(appendLen(p, len(e.Name)), e.Name...)
				p = append(appendLen(p, len(e.Host)), e.Host...)
				p = append(be.AppendUint16(p, e.Port), 0)
			}
			p = be.AppendUint16(p, uint16(v.KRaft.Min))
			p = be.AppendUint16(p, uint16(v.KRaft.Max))
			p = append(p, 0, 0) // no tagged fields for the version range, and none for the voter
		}
	case nil:
		if c.Type == TypeSnapshotHeader {
			p = be.AppendUint64(p, uint64(c.LastContainedLogTimestamp))
		}
		if c.Summed {
			return appendFooterTags(p, c)
		}
	}
	return appendGroupsTag(p, c)
}

// appendFooterTags writes the tagged fields of a SnapshotFooter that has a Sum.
func appendFooterTags(p []byte, c Control) []byte {
	sum := binary.BigEndian.AppendUint32(nil, c.Sum)
	if c.TombstonesFrom == nil {
		return appendTagged(p, sumTag, sum)
	}
	const count = 2
	p = appendTag(append(p, count), sumTag, sum)
	return appendTag(p, tombstonesTag, binary.BigEndian.AppendUint64(nil, uint64(*c.TombstonesFrom)))
}

// appendLen writes the length of a compact array or string.
func appendLen(p []byte, n int) []byte { return binary.AppendUvarint(p, uint64(n)+1) }

// fields decodes a message in Kafka's flexible encoding. After invalid input it sets the flag bad, and
// its methods return zero values.
type fields struct {
	p   []byte
	bad bool
}

func (f *fields) take(n int) []byte {
	if f.bad || n < 0 || n > len(f.p) {
		f.bad, f.p = true, nil
		return nil
	}
	b := f.p[:n]
	f.p = f.p[n:]
	return b
}

func (f *fields) int16() int16 {
	if b := f.take(2); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

func (f *fields) int32() int32 {
	if b := f.take(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (f *fields) int64() int64 {
	if b := f.take(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

func (f *fields) uvarint() uint64 {
	v, n := binary.Uvarint(f.p)
	if n <= 0 || v > 1<<31 {
		f.bad, f.p = true, nil
		return 0
	}
	f.p = f.p[n:]
	return v
}

// array reads the length of an array whose elements take at least size bytes each. A null array is
// invalid.
func (f *fields) array(size int) int {
	n := int(f.uvarint()) - 1
	if f.bad || n < 0 || n > len(f.p)/size {
		f.bad, f.p = true, nil
		return 0
	}
	return n
}

func (f *fields) string() string { return string(f.take(f.array(1))) }

func (f *fields) tags() {
	for n := f.uvarint(); n > 0 && !f.bad; n-- {
		f.uvarint()
		f.take(int(f.uvarint()))
	}
}

func (f *fields) voter() raft.Voter {
	v := raft.Voter{Key: raft.ReplicaKey{ID: raft.NodeID(f.int32())}}
	copy(v.Key.DirectoryID[:], f.take(16))
	for range f.array(5) {
		e := raft.Endpoint{Name: f.string(), Host: f.string(), Port: uint16(f.int16())}
		f.tags()
		v.Endpoints = append(v.Endpoints, e)
	}
	v.KRaft = raft.VersionRange{Min: f.int16(), Max: f.int16()}
	f.tags()
	f.tags()
	return v
}
