package offline

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	batches "github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const readableFiles = "<20 digits>.log, <20 digits>-<10 digits>.checkpoint, quorum-state, meta.properties, leader-epoch-checkpoint, " +
	"partition.metadata, committed, or a directory of them"

func newDump(e *Env) *cobra.Command {
	var records bool
	cmd := &cobra.Command{
		Use:   "dump FILE|DIR",
		Short: "Show the content of a member's files",
		Long: `Show the content of a member's files: every batch of the segments and checkpoints with its position, the decoded control
records, and the metadata files. It also reads the directories of Apache Kafka's controllers, and files that are marked for
deletion. With --records it shows the records too, with keys and values quoted as in Go.

It locks and changes nothing, so the member may be running. Damage is reported at its position, the rest of the file is still
shown, and the exit code is 1. With -o json each line is one object: a file, a batch, a record, damage, or the zeros that a
busy member preallocates.

Supported files: ` + readableFiles + `.`,
		Example: `  quorum dump /var/lib/quorum
  quorum dump --records /var/lib/quorum/__cluster_metadata-0/00000000000000000000.log
  quorum dump -o json /var/lib/quorum | jq 'select(.damage)'`,
		Args: program.OneArg("FILE or DIR"),
	}
	cmd.Flags().BoolVar(&records, "records", false, "show the records of each batch, keys and values included")
	o := program.OutputFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		out := bufio.NewWriter(e.Stdout)
		d := &dumper{env: e, out: out, records: records}
		if *o == program.AsJSON {
			d.json = json.NewEncoder(out)
			d.json.SetEscapeHTML(false)
		}
		return errors.Join(d.dump(path.Clean(filepath.ToSlash(args[0]))), out.Flush())
	}
	return cmd
}

type dumper struct {
	env     *Env
	out     *bufio.Writer
	json    *json.Encoder // nil: a table
	records bool

	name    string // name of the current file, as shown in the output
	inUse   bool
	damages int
	first   string // the first damage found
}

// DumpLine is one line of -o json. The field that is set determines its kind.
type DumpLine struct {
	File     string          `json:"file"`
	Kind     inspect.Kind    `json:"kind,omitempty"`
	Position *int64          `json:"position,omitempty"`
	Bytes    *int64          `json:"bytes,omitempty"`
	InUse    bool            `json:"inUse,omitempty"`
	Batch    *dumpBatch      `json:"batch,omitempty"`
	Record   *DumpRecord     `json:"record,omitempty"`
	Control  *dumpControl    `json:"control,omitempty"`
	Meta     *DumpMeta       `json:"meta,omitempty"`
	State    *DumpState      `json:"state,omitempty"`
	Epochs   *[]DumpPosition `json:"epochs,omitempty"`
	At       *DumpPosition   `json:"committed,omitempty"`
	TopicID  string          `json:"topicId,omitempty"`
	Damage   string          `json:"damage,omitempty"`
	Zeros    bool            `json:"zeros,omitempty"`
}

type dumpBatch struct {
	BaseOffset    int64  `json:"baseOffset"`
	LastOffset    int64  `json:"lastOffset"`
	Epoch         int32  `json:"epoch"`
	Records       int32  `json:"records"`
	BaseTimestamp int64  `json:"baseTimestamp"` // milliseconds since 1970
	MaxTimestamp  int64  `json:"maxTimestamp"`
	CRC           string `json:"crc"`
	Codec         string `json:"codec"`
	Control       bool   `json:"control"`
	Transactional bool   `json:"transactional"`
	DeleteHorizon bool   `json:"deleteHorizon"` // baseTimestamp is when the tombstones may be removed
	ProducerID    int64  `json:"producerId"`
	ProducerEpoch int16  `json:"producerEpoch"`
	BaseSequence  int32  `json:"baseSequence"`
}

// DumpRecord has key and value as text, or in base64 if they are not UTF-8.
type DumpRecord struct {
	Offset      int64             `json:"offset"`
	Timestamp   int64             `json:"timestamp"`
	Key         *string           `json:"key"`
	KeyBase64   []byte            `json:"keyBase64,omitempty"`
	Value       *string           `json:"value"`
	ValueBase64 []byte            `json:"valueBase64,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
}

type dumpControl struct {
	Offset  int64         `json:"offset"`
	Type    string        `json:"type"`
	Leader  *raft.NodeID  `json:"leader,omitempty"`
	Voters  []raft.NodeID `json:"voters,omitempty"`
	Granted []raft.NodeID `json:"granting,omitempty"`
	Version *int16        `json:"kraftVersion,omitempty"`
	Set     []dumpVoter   `json:"voterSet,omitempty"`
	Time    *int64        `json:"lastContainedLogTimestamp,omitempty"`
	End     *int64        `json:"recordEnd,omitempty"`
	Notes   []dumpNote    `json:"notes,omitempty"`
}

type dumpNote struct {
	Key   string  `json:"key"`
	Value *string `json:"value"` // null: deleted
}

type dumpVoter struct {
	ID          raft.NodeID `json:"id"`
	DirectoryID string      `json:"directoryId"`
	Endpoints   []string    `json:"endpoints"`
	MinVersion  int16       `json:"minKraftVersion"`
	MaxVersion  int16       `json:"maxKraftVersion"`
}

type DumpMeta struct {
	ClusterID   string      `json:"clusterId"`
	NodeID      raft.NodeID `json:"nodeId"`
	DirectoryID string      `json:"directoryId"`
}

type DumpState struct {
	Version          int16         `json:"version"`
	Epoch            raft.Epoch    `json:"epoch"`
	Leader           raft.NodeID   `json:"leader"`
	Voted            raft.NodeID   `json:"voted"`
	VotedDirectoryID string        `json:"votedDirectoryId"`
	Voters           []raft.NodeID `json:"voters,omitempty"`
}

type DumpPosition struct {
	Epoch  raft.Epoch `json:"epoch"`
	Offset int64      `json:"offset"`
}

func (d *dumper) dump(name string) error {
	info, err := d.env.FS.Stat(name)
	if err != nil {
		return fmt.Errorf("dump %s: %w", name, program.Cause(err))
	}
	// A running member locks .lock in its data directory. The argument may be that directory, or up to two
	// levels below it.
	for _, dir := range []string{name, path.Dir(name), path.Dir(path.Dir(name))} {
		if held, err := d.env.FS.Locked(path.Join(dir, ".lock")); err == nil && held {
			d.inUse = true
			break
		}
	}
	switch {
	case info.Dir:
		err = d.dir(name)
	case !inspect.Readable(name):
		return fmt.Errorf("dump %s: not a known file name: expected %s", name, readableFiles)
	default:
		err = d.file(name, name, info.Size)
	}
	if err != nil {
		return err
	}
	if d.damages > 0 {
		return fmt.Errorf("dump %s: damaged in %s, the first: %s", name, places(d.damages), d.first)
	}
	return nil
}

func places(n int) string {
	if n == 1 {
		return "1 place"
	}
	return fmt.Sprintf("%d places", n)
}

// dir shows a member's directory, or its log directory.
func (d *dumper) dir(dir string) error {
	names, infos, err := d.list(dir)
	if err != nil {
		return err
	}
	logs := map[string][]string{} // the entries of each log directory
	known := slices.ContainsFunc(names, inspect.Readable)
	for i, name := range names {
		if !infos[i].Dir {
			continue
		}
		if inside, _, err := d.list(path.Join(dir, name)); err == nil && inspect.IsLogDir(name, inside) {
			logs[name], known = inside, true
		}
	}
	if !known {
		return fmt.Errorf("dump %s: it contains no file of a member: expected %s", dir, readableFiles)
	}
	for i, name := range names {
		switch _, log := logs[name]; {
		case log:
			inside, infos, err := d.list(path.Join(dir, name))
			if err != nil {
				return err
			}
			for i, file := range inside {
				if err := d.file(path.Join(dir, name, file), path.Join(name, file), infos[i].Size); err != nil {
					return err
				}
			}
		case infos[i].Dir:
			d.name = name
			if err := d.header(DumpLine{File: name, Kind: inspect.KindUnknown}, "an unrelated directory: not read"); err != nil {
				return err
			}
		default:
			if err := d.file(path.Join(dir, name), name, infos[i].Size); err != nil {
				return err
			}
		}
	}
	return nil
}

// list returns the entries of a directory, without those that are deleted meanwhile.
func (d *dumper) list(dir string) (names []string, infos []vfs.Info, err error) {
	all, err := d.env.FS.List(dir)
	for _, name := range all {
		info, err := d.env.FS.Stat(path.Join(dir, name))
		switch {
		case errors.Is(err, fs.ErrNotExist): // a running member removed it
		case err != nil:
			return nil, nil, fmt.Errorf("dump %s: %w", path.Join(dir, name), program.Cause(err))
		default:
			names, infos = append(names, name), append(infos, info)
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("dump %s: %w", dir, program.Cause(err))
	}
	return names, infos, nil
}

// file shows the file at the path full, and labels it with name.
func (d *dumper) file(full, name string, size int64) error {
	d.name = name
	kind := inspect.KindOf(path.Base(full))
	what := fmt.Sprintf("%d bytes", size)
	switch kind {
	case inspect.KindSegment, inspect.KindCheckpoint:
		what = fmt.Sprintf("%s, %d bytes", kind, size)
	case inspect.KindLock:
		what = map[bool]string{true: "held by a running member", false: "not held"}[d.inUse]
	case inspect.KindSpare:
		what += ", space reserved for the next quorum-state: its content is unused"
	case inspect.KindBallast:
		what += ", space that is released when the disk is full: its content is unused"
	case inspect.KindUnknown:
		what += ", not a member's file: not read"
	case inspect.KindKafka:
		what += ", an index or list that Kafka derives from the log: not read"
	case inspect.KindProducers:
		what += ", producers' state that Kafka derives from the log: checksum only"
	case inspect.KindLeftover:
		what += ", left by an interrupted write or waiting to be deleted"
	default:
	}
	if err := d.header(DumpLine{File: name, Kind: kind, Bytes: &size, InUse: d.inUse}, what); err != nil {
		return err
	}
	if kind == inspect.KindLeftover && full != name {
		return nil // a leftover file's content is shown only if the user names that file
	}
	columns := d.json == nil
	err := inspect.Inspect(d.env.FS, full, func(p inspect.Part) error {
		if _, ok := p.Value.(batches.Batch); columns && (ok || kind == inspect.KindSegment || kind == inspect.KindCheckpoint) {
			columns = false
			d.row("POSITION", "BYTES", "OFFSETS", "EPOCH", "RECORDS", "TIME", "CRC", "")
		}
		return d.part(p)
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("dump %s: %w", full, program.Cause(err))
	}
	return nil
}

func (d *dumper) header(line DumpLine, what string) error {
	if d.json != nil {
		return d.json.Encode(line)
	}
	_, err := fmt.Fprintf(d.out, "%s: %s\n", d.name, what)
	return err
}

func (d *dumper) row(position, bytes, offsets, epoch, records, when, crc, rest string) {
	line := fmt.Sprintf("%12s %9s  %-17s %6s %8s  %-24s  %-8s  %s", position, bytes, offsets, epoch, records, when, crc, rest)
	fmt.Fprintln(d.out, strings.TrimRight(line, " "))
}

// part shows a section of a file, and then its damage, if any.
func (d *dumper) part(p inspect.Part) error {
	if b, ok := p.Value.(batches.Batch); ok {
		if err := d.batch(p, b); err != nil {
			return err
		}
	} else if p.Value != nil {
		if err := d.small(p); err != nil {
			return err
		}
	}
	if p.Err == nil {
		return nil
	}
	if errors.Is(p.Err, inspect.ErrZerosAhead) {
		if d.json != nil {
			return d.json.Encode(DumpLine{File: d.name, Position: &p.Position, Bytes: &p.Bytes, Zeros: true})
		}
		fmt.Fprintf(d.out, "%12d %9d  zeros that a busy member has preallocated\n", p.Position, p.Bytes)
		return nil
	}
	if d.inUse && errors.Is(p.Err, batches.ErrShort) {
		if d.json == nil {
			fmt.Fprintf(d.out, "%12d %9d  the member may still be writing it\n", p.Position, p.Bytes)
		}
		return nil
	}
	d.damages++
	if d.first == "" {
		d.first = fmt.Sprintf("%s, position %d: %v", d.name, p.Position, p.Err)
	}
	if d.json != nil {
		return d.json.Encode(DumpLine{File: d.name, Position: &p.Position, Bytes: &p.Bytes, Damage: p.Err.Error()})
	}
	fmt.Fprintf(d.out, "%12d %9d  DAMAGED: %v\n", p.Position, p.Bytes, p.Err)
	return nil
}

func (d *dumper) batch(p inspect.Part, b batches.Batch) error {
	if d.json != nil {
		if err := d.json.Encode(DumpLine{File: d.name, Position: &p.Position, Bytes: &p.Bytes, Batch: &dumpBatch{
			BaseOffset: b.BaseOffset, LastOffset: b.LastOffset(), Epoch: int32(b.Epoch), Records: b.Count,
			BaseTimestamp: b.BaseTimestamp, MaxTimestamp: b.MaxTimestamp, CRC: fmt.Sprintf("%08x", b.CRC), Codec: b.Codec().String(),
			Control: b.IsControl(), Transactional: b.IsTransactional(), DeleteHorizon: b.HasDeleteHorizon(),
			ProducerID: b.ProducerID, ProducerEpoch: b.ProducerEpoch, BaseSequence: b.BaseSequence,
		}}); err != nil {
			return err
		}
	} else {
		d.row(fmt.Sprint(p.Position), fmt.Sprint(p.Bytes), fmt.Sprintf("%d-%d", b.BaseOffset, b.LastOffset()), fmt.Sprint(b.Epoch),
			fmt.Sprint(b.Count), formatTimestamp(b.MaxTimestamp), fmt.Sprintf("%08x", b.CRC), strings.Join(features(b), ", "))
	}
	if b.IsControl() {
		controls, err := batches.DecodeControls(b)
		if err != nil {
			return nil // the caller reports this damage from p.Err
		}
		for _, c := range controls {
			if err := d.control(c); err != nil {
				return err
			}
		}
		return nil
	}
	if !d.records {
		return nil
	}
	for r, err := range b.Records() {
		if err != nil {
			return nil // the caller reports this damage from p.Err
		}
		if err := d.record(r); err != nil {
			return err
		}
	}
	return nil
}

// features lists the notable attributes of a batch.
func features(b batches.Batch) (all []string) {
	if b.IsControl() {
		all = append(all, "control")
	}
	if b.IsTransactional() {
		all = append(all, "transactional")
	}
	if b.Codec() != batches.None {
		all = append(all, b.Codec().String())
	}
	if b.ProducerID >= 0 {
		all = append(all, fmt.Sprintf("producer %d epoch %d sequences %d-%d", b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.LastSequence()))
	}
	if b.HasDeleteHorizon() {
		all = append(all, "tombstones until "+formatTimestamp(b.BaseTimestamp))
	}
	return all
}

func (d *dumper) record(r batches.Record) error {
	if d.json == nil {
		fmt.Fprintf(d.out, "%24s%-17d %17s%s  %s = %s", "", r.Offset, "", formatTimestamp(r.Timestamp), quoted(r.Key), quoted(r.Value))
		for _, h := range r.Headers() {
			fmt.Fprintf(d.out, "  %s: %s", strconv.Quote(h.Key), quoted(h.Value))
		}
		_, err := fmt.Fprintln(d.out)
		return err
	}
	line := DumpRecord{Offset: r.Offset, Timestamp: r.Timestamp}
	line.Key, line.KeyBase64 = textOr64(r.Key)
	line.Value, line.ValueBase64 = textOr64(r.Value)
	for _, h := range r.Headers() {
		if line.Headers == nil {
			line.Headers = map[string]string{}
		}
		line.Headers[h.Key] = quoted(h.Value)
	}
	return d.json.Encode(DumpLine{File: d.name, Record: &line})
}

// quoted escapes bytes for a terminal, and distinguishes null from empty.
func quoted(b []byte) string {
	if b == nil {
		return "null"
	}
	return strconv.Quote(string(b))
}

func textOr64(b []byte) (*string, []byte) {
	if b != nil && !utf8.Valid(b) {
		return nil, b
	}
	return program.TextOrNil(b), nil
}

func (d *dumper) control(c batches.Control) error {
	line := dumpControl{Offset: c.Offset, Type: c.Type.String()}
	var words string
	switch r := c.Record.(type) {
	case raft.LeaderChange:
		line.Leader = &r.Leader
		line.Voters = r.Voters
		line.Granted = r.Granting
		words = fmt.Sprintf("leader %d, voters %v, granted by %v", r.Leader, r.Voters, r.Granting)
	case raft.KRaftVersion:
		line.Version = &r.Version
		words = fmt.Sprint(r.Version)
	case raft.Voters:
		var each []string
		for _, v := range r.Set {
			var endpoints []string
			for _, e := range v.Endpoints {
				endpoints = append(endpoints, fmt.Sprintf("%s://%s", e.Name, hostPort(e)))
			}
			line.Set = append(line.Set, dumpVoter{v.Key.ID, v.Key.DirectoryID.String(), endpoints, v.KRaft.Min, v.KRaft.Max})
			each = append(each, fmt.Sprintf("%s %s kraft.version %d-%d", v.Key, strings.Join(endpoints, " "), v.KRaft.Min, v.KRaft.Max))
		}
		words = strings.Join(each, ", ")
	default:
		if c.Type == batches.TypeSnapshotHeader {
			line.Time = &c.LastContainedLogTimestamp
			words = "of a log up to " + formatTimestamp(c.LastContainedLogTimestamp)
		}
	}
	notes := c.GroupRecords
	if c.Groups != nil {
		notes, line.End = c.Groups.Records, &c.Groups.RecordEnd
		words += fmt.Sprintf(", whose records end at %d", c.Groups.RecordEnd)
	}
	for _, n := range notes {
		line.Notes = append(line.Notes, dumpNote{string(n.Key), program.TextOrNil(n.Value)})
		words += fmt.Sprintf(", note %q = %s", n.Key, quoted(n.Value))
	}
	if d.json != nil {
		return d.json.Encode(DumpLine{File: d.name, Control: &line})
	}
	_, err := fmt.Fprintln(d.out, strings.TrimRight(fmt.Sprintf("%24s%-17d %17s%s %s", "", c.Offset, "", line.Type, words), " "))
	return err
}

// small shows a small file that holds a single value.
func (d *dumper) small(p inspect.Part) error {
	line := DumpLine{File: d.name}
	var words []string
	switch v := p.Value.(type) {
	case storage.Meta:
		line.Meta = &DumpMeta{v.ClusterID, v.NodeID, v.DirectoryID.String()}
		words = []string{fmt.Sprintf("cluster %s, node %d, directory %s", v.ClusterID, v.NodeID, v.DirectoryID)}
	case inspect.State:
		line.State = &DumpState{v.Version, v.Epoch, v.Leader, v.Voted.ID, v.Voted.DirectoryID.String(), v.Voters}
		words = []string{fmt.Sprintf("version %d: epoch %d, leader %s, voted for %s", v.Version, v.Epoch,
			nodeOrNone(raft.ReplicaKey{ID: v.Leader}), nodeOrNone(v.Voted))}
		if v.Version == 0 {
			words[0] += fmt.Sprintf(", voters %v", v.Voters)
		}
	case raft.UUID:
		line.TopicID = v.String()
		words = []string{"topic id " + v.String()}
	case raft.OffsetAndEpoch:
		line.At = &DumpPosition{v.Epoch, v.Offset}
		words = []string{fmt.Sprintf("all before offset %d, of epoch %d, is committed and synced", v.Offset, v.Epoch)}
		if inspect.KindOf(path.Base(d.name)) == inspect.KindLacks {
			words[0] = fmt.Sprintf("all before offset %d, of epoch %d, is committed, and this log did not reach it", v.Offset, v.Epoch)
		}
	case []raft.OffsetAndEpoch:
		line.Epochs = &[]DumpPosition{}
		for _, e := range v {
			*line.Epochs = append(*line.Epochs, DumpPosition{e.Epoch, e.Offset})
			words = append(words, fmt.Sprintf("epoch %d begins at offset %d", e.Epoch, e.Offset))
		}
	}
	if d.json != nil {
		return d.json.Encode(line)
	}
	for _, w := range words {
		fmt.Fprintf(d.out, "  %s\n", w)
	}
	return nil
}

func nodeOrNone(k raft.ReplicaKey) string {
	if k.ID == raft.None {
		return "nobody"
	}
	return k.String()
}

func hostPort(e raft.Endpoint) string {
	if strings.Contains(e.Host, ":") {
		return fmt.Sprintf("[%s]:%d", e.Host, e.Port)
	}
	return fmt.Sprintf("%s:%d", e.Host, e.Port)
}

// formatTimestamp formats a record's timestamp. One outside the years 1970 to 9999 is printed as a
// number.
func formatTimestamp(millis int64) string {
	if millis < 0 || millis >= 253402300800000 { // the year 10000
		return fmt.Sprint(millis)
	}
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z")
}
