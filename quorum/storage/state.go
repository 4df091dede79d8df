package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/internal/javaprops"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Names of the small files.
const (
	MetaFile      = "meta.properties"
	LockFile      = ".lock"
	StateFile     = "quorum-state"
	SpareFile     = StateFile + ".tmp" // Kafka uses the same name for its temporary file
	BallastFile   = "ballast"
	EpochFile     = "leader-epoch-checkpoint"
	PartitionFile = "partition.metadata"
	CommittedFile = "committed"
	LacksFile     = "lacks"
)

// quorumStateV1 is quorum-state as JSON. Every field is required, and pointers distinguish a missing
// field from a zero one. The fields are in Kafka's order, so that the bytes match Kafka's.
type quorumStateV1 struct {
	LeaderID    *raft.NodeID `json:"leaderId"`
	LeaderEpoch *raft.Epoch  `json:"leaderEpoch"`
	VotedID     *raft.NodeID `json:"votedId"`
	VotedDir    *string      `json:"votedDirectoryId"`
	Version     *int16       `json:"data_version"`
}

type quorumStateV0 struct {
	ClusterID     *string      `json:"clusterId"`
	LeaderID      *raft.NodeID `json:"leaderId"`
	LeaderEpoch   *raft.Epoch  `json:"leaderEpoch"`
	VotedID       *raft.NodeID `json:"votedId"`
	AppliedOffset *int64       `json:"appliedOffset"`
	CurrentVoters []voterV0    `json:"currentVoters"`
	Version       *int16       `json:"data_version"`
}

type voterV0 struct {
	VoterID *raft.NodeID `json:"voterId"`
}

// checksum returns the CRC-32C that protects quorum-state, meta.properties and the file "committed".
// Their content exists nowhere else, and one changed digit could make a member vote twice or change
// its identity. The checksum is stored where Kafka ignores it: in an extra field or a comment. Files
// that Kafka wrote have none.
func checksum(b []byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(b, castagnoli))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// StateSum precedes the checksum in quorum-state. TextSum precedes it in the other small files.
const (
	StateSum = `,"crc32c":"`
	TextSum  = "#crc32c "
)

// EncodeQuorumState returns the content of quorum-state, with a checksum and padding. It uses format
// version 1 if kraft.version is 1 or higher, and otherwise version 0, which has no directory ids.
func EncodeQuorumState(s raft.ElectionState, kraftVersion int16, voters raft.VoterSet) []byte {
	b := PlainQuorumState(s, kraftVersion, voters)
	b = fmt.Append(b[:len(b)-1:len(b)-1], StateSum, checksum(b), `"}`)
	return append(b, bytes.Repeat([]byte{' '}, -len(b)&(stateGrain-1))...)
}

// stateGrain is the unit to which quorum-state is padded with spaces, so that new content fits into
// the disk space of the old.
const stateGrain = 512

// PlainQuorumState is the file as Kafka writes it, without a checksum.
func PlainQuorumState(s raft.ElectionState, kraftVersion int16, voters raft.VoterSet) []byte {
	var v any
	if kraftVersion >= 1 {
		v = quorumStateV1{&s.Leader, &s.Epoch, &s.Voted.ID, new(s.Voted.DirectoryID.String()), new(int16(1))}
	} else {
		v0 := quorumStateV0{new(""), &s.Leader, &s.Epoch, &s.Voted.ID, new(int64(0)), []voterV0{}, new(int16(0))}
		for _, voter := range voters {
			v0.CurrentVoters = append(v0.CurrentVoters, voterV0{new(voter.Key.ID)})
		}
		v = v0
	}
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // cannot fail: the value has only numbers and strings
	}
	return b
}

// stateVersion returns the format version of a valid quorum-state, which follows kraft.version.
func stateVersion(b []byte) int16 {
	var file struct {
		Version int16 `json:"data_version"`
	}
	_ = json.Unmarshal(b, &file)
	return file.Version
}

// DecodeQuorumState reads quorum-state, and checks its checksum if it has one.
func DecodeQuorumState(b []byte) (raft.ElectionState, error) {
	var version struct {
		Version *int16 `json:"data_version"`
	}
	if err := json.Unmarshal(b, &version); err != nil {
		return raft.ElectionState{}, fmt.Errorf("not JSON: %w", err)
	}
	if version.Version == nil {
		return raft.ElectionState{}, errors.New("no data_version")
	}
	var s raft.ElectionState
	b = bytes.TrimRight(b, " ")
	if i := bytes.LastIndex(b, []byte(StateSum)); i >= 0 {
		if want := checksum(append(b[:i:i], '}')); string(b[i:]) != StateSum+want+`"}` {
			return s, fmt.Errorf("it ends in %q, expected crc32c %s", b[i:], want)
		}
	}
	switch *version.Version {
	case 0:
		var v quorumStateV0
		if err := json.Unmarshal(b, &v); err != nil {
			return s, err
		}
		if v.ClusterID == nil || v.LeaderID == nil || v.LeaderEpoch == nil || v.VotedID == nil || v.AppliedOffset == nil || v.CurrentVoters == nil {
			return s, errors.New("a field of version 0 is missing")
		}
		s = raft.ElectionState{Epoch: *v.LeaderEpoch, Leader: *v.LeaderID, Voted: raft.ReplicaKey{ID: *v.VotedID}}
	case 1:
		var v quorumStateV1
		if err := json.Unmarshal(b, &v); err != nil {
			return s, err
		}
		if v.LeaderID == nil || v.LeaderEpoch == nil || v.VotedID == nil || v.VotedDir == nil {
			return s, errors.New("a field of version 1 is missing")
		}
		dir, err := raft.ParseUUID(*v.VotedDir)
		if err != nil {
			return s, fmt.Errorf("votedDirectoryId: %w", err)
		}
		s = raft.ElectionState{Epoch: *v.LeaderEpoch, Leader: *v.LeaderID, Voted: raft.ReplicaKey{ID: *v.VotedID, DirectoryID: dir}}
	default:
		return s, fmt.Errorf("data_version %d, expected 0 or 1", *version.Version)
	}
	if s.Epoch < 0 || s.Leader < raft.None || s.Voted.ID < raft.None {
		return s, fmt.Errorf("leaderEpoch %d, leaderId %d, votedId %d", s.Epoch, s.Leader, s.Voted.ID)
	}
	return s, nil
}

// EncodeEpochs returns the text format of leader-epoch-checkpoint and the file "committed": version 0,
// the number of entries, then one "epoch offset" per line.
func EncodeEpochs(entries []raft.OffsetAndEpoch) []byte {
	b := fmt.Appendf(nil, "0\n%d\n", len(entries))
	for _, e := range entries {
		b = fmt.Appendf(b, "%d %d\n", e.Epoch, e.Offset)
	}
	return b
}

// DecodeEpochs reads what EncodeEpochs writes.
func DecodeEpochs(b []byte) ([]raft.OffsetAndEpoch, error) {
	if len(b) == 0 {
		return nil, nil // Kafka creates the file empty, and writes it when the first epoch begins
	}
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if lines[0] != "0" {
		return nil, fmt.Errorf("version %q, expected 0", lines[0])
	}
	if len(lines) < 2 || lines[1] != strconv.Itoa(len(lines)-2) {
		return nil, fmt.Errorf("%d lines do not match the count in line 2", len(lines))
	}
	var entries []raft.OffsetAndEpoch
	for i, line := range lines[2:] {
		epoch, offset, _ := strings.Cut(line, " ")
		e, err1 := strconv.ParseInt(epoch, 10, 32)
		o, err2 := strconv.ParseInt(offset, 10, 64)
		if err1 != nil || err2 != nil || e < 0 || o < 0 {
			return nil, fmt.Errorf("line %d: %q, expected an epoch and an offset", i+3, line)
		}
		entry := raft.OffsetAndEpoch{Offset: o, Epoch: raft.Epoch(e)}
		if n := len(entries); n > 0 && (entries[n-1].Epoch >= entry.Epoch || entries[n-1].Offset > entry.Offset) {
			return nil, fmt.Errorf("line %d: %q is not greater than the previous entry", i+3, line)
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// EncodeCommitted returns the content of the file "committed" or "lacks": one entry and its checksum.
func EncodeCommitted(p raft.OffsetAndEpoch) []byte {
	b := EncodeEpochs([]raft.OffsetAndEpoch{p})
	return fmt.Append(b, TextSum, checksum(b), "\n")
}

// DecodeCommitted reads what EncodeCommitted returns.
func DecodeCommitted(b []byte) (raft.OffsetAndEpoch, error) {
	if i := bytes.LastIndex(b, []byte(TextSum)); i >= 0 {
		if want := checksum(b[:i]); string(b[i:]) != TextSum+want+"\n" {
			return raft.OffsetAndEpoch{}, fmt.Errorf("it ends in %q, expected crc32c %s", b[i:], want)
		}
		b = b[:i]
	}
	entries, err := DecodeEpochs(b)
	if err == nil && len(entries) != 1 {
		err = fmt.Errorf("%d entries, expected 1", len(entries))
	}
	if err != nil {
		return raft.OffsetAndEpoch{}, err
	}
	return entries[0], nil
}

// EncodePartition writes partition.metadata.
func EncodePartition(topicID raft.UUID) []byte {
	return []byte("version: 0\ntopic_id: " + topicID.String()) // no newline at the end, as Kafka has it
}

// DecodePartition reads the topic id from partition.metadata.
func DecodePartition(b []byte) (raft.UUID, error) {
	var version, id string
	for line := range strings.Lines(string(b)) {
		key, value, _ := strings.Cut(line, ":")
		switch strings.TrimSpace(key) {
		case "version":
			version = strings.TrimSpace(value)
		case "topic_id":
			id = strings.TrimSpace(value)
		}
	}
	if version != "0" {
		return raft.UUID{}, fmt.Errorf("version %q, expected 0", version)
	}
	return raft.ParseUUID(id)
}

// EncodeMeta writes meta.properties in Kafka's order. The checksum replaces Kafka's timestamp comment.
func EncodeMeta(m Meta) []byte {
	b := fmt.Appendf(nil, "node.id=%d\ndirectory.id=%s\nversion=1\ncluster.id=%s\n", m.NodeID, m.DirectoryID, escape(m.ClusterID))
	return fmt.Appendf(nil, "%s%s\n%s", TextSum, checksum(b), b)
}

// DecodeMeta reads a Java properties file. A directory.id may be missing (Kafka before 3.7): it is zero then.
func DecodeMeta(b []byte) (Meta, error) {
	m := Meta{NodeID: raft.None}
	if first, rest, _ := bytes.Cut(b, []byte("\n")); bytes.HasPrefix(first, []byte(TextSum)) {
		if want := TextSum + checksum(rest); string(first) != want {
			return m, fmt.Errorf("it begins with %q, expected %q; delete that line to skip the check", first, want)
		}
	}
	seen := map[string]string{}
	for line := range bytes.Lines(b) {
		text := strings.TrimSpace(string(line))
		if text == "" || text[0] == '#' || text[0] == '!' {
			continue
		}
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return m, fmt.Errorf("line %q, expected key=value", text)
		}
		value, err := javaprops.Unescape(strings.TrimSpace(value))
		if err != nil {
			return m, fmt.Errorf("line %q: %w", text, err)
		}
		seen[strings.TrimSpace(key)] = value
	}
	if v := seen["version"]; v != "1" {
		return m, fmt.Errorf("version=%q, expected 1", v)
	}
	m.ClusterID = seen["cluster.id"]
	if m.ClusterID == "" {
		return m, errors.New("cluster.id is missing")
	}
	id, err := strconv.ParseInt(seen["node.id"], 10, 32)
	if err != nil || id < 0 {
		return m, fmt.Errorf("node.id=%q, expected a number from 0", seen["node.id"])
	}
	m.NodeID = raft.NodeID(id)
	if dir, ok := seen["directory.id"]; ok {
		if m.DirectoryID, err = raft.ParseUUID(dir); err != nil {
			return m, fmt.Errorf("directory.id: %w", err)
		}
		if reserved(m.DirectoryID) {
			return m, fmt.Errorf("directory.id=%s is reserved", dir)
		}
	}
	return m, nil
}

// reserved reports whether a UUID is one of Kafka's special values: the first hundred.
func reserved(u raft.UUID) bool {
	for _, b := range u[:15] {
		if b != 0 {
			return false
		}
	}
	return u[15] < 100
}

var escapes = strings.NewReplacer(`\`, `\\`, "=", `\=`, ":", `\:`, "#", `\#`, "!", `\!`, "\n", `\n`)

func escape(s string) string { return escapes.Replace(s) }
