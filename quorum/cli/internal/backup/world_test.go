package backup

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/server"
	"github.com/kraft-operator/kraft-operator/quorum/state"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// world is a quorum of real members, a store, and a client that records what the quorum acknowledged.
type world struct {
	*testing.T
	q       *memquorum.Quorum
	store   store.Store
	appends []appended
	backups *int // started so far, for host names
	leader  int  // index of the member that responded last
}

type appended struct {
	key, value string // an empty value is a tombstone
	offset     int64
	sent       time.Time
	committed  int64 // the offset of group "g" before this append, or -1
}

// compacting makes members take snapshots and delete their log all the time.
var compacting = []string{
	"metadata.log.max.record.bytes.between.snapshots=1500", "metadata.max.retention.bytes=1", "metadata.log.segment.ms=3000",
}

func inWorld(t *testing.T, o memquorum.Options, test func(w *world)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		test(&world{T: t, q: memquorum.Start(t, o), store: newStore(t), backups: new(int)})
	})
}

func newStore(t testing.TB) store.Store {
	disk := vfs.NewMem()
	must(t, disk.MkdirAll("/backups"))
	s, err := store.Open("/backups", store.Options{FS: disk})
	must(t, err)
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError checks that an error contains all the parts.
func wantError(t testing.TB, err error, parts ...string) {
	t.Helper()
	if err == nil || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(err.Error(), part) }) {
		t.Fatalf("got %v, want an error with %q", err, parts)
	}
}

// request sends one request to a member's CLIENT listener. franz-go's client holds mutexes while it waits, which stops a
// bubble's clock.
func (w *world) request(m *memquorum.Member, r kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(w.Context(), 3*time.Second)
	defer cancel()
	conn, err := w.q.Net.Dial(ctx, "tcp", m.Address(config.Client))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(3 * time.Second))
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, r, 1)); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(conn, frame); err != nil {
		return nil, err
	}
	response := r.ResponseKind()
	return response, response.ReadFrom(frame[4:])
}

// untilAccepted sends a request to one member after another, until one responds without an error code.
func (w *world) untilAccepted(r kmsg.Request, code func(kmsg.Response) int16) kmsg.Response {
	w.Helper()
	for range 600 {
		if response, err := w.request(w.q.Members[w.leader], r); err == nil && code(response) == 0 {
			return response
		}
		w.leader = (w.leader + 1) % len(w.q.Members)
		time.Sleep(100 * time.Millisecond)
	}
	w.Fatalf("no member accepted %s", kmsg.NameForKey(r.Key()))
	return nil
}

func produceRequest(b *record.Builder) kmsg.Request {
	raw, err := b.Build(0, 0)
	if err != nil {
		panic(err)
	}
	return &kmsg.ProduceRequest{Version: 8, Acks: -1, TimeoutMillis: 2000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: storage.DefaultTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}},
	}}
}

func (w *world) produce(b *record.Builder) int64 {
	w.Helper()
	partition := func(r kmsg.Response) kmsg.ProduceResponseTopicPartition {
		return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	}
	return partition(w.untilAccepted(produceRequest(b), func(r kmsg.Response) int16 { return partition(r).ErrorCode })).BaseOffset
}

// put appends a record exactly once and returns its offset. Timestamps alternate between 1970 and 2099, so every test shows that
// they do not matter.
func (w *world) put(key, value string) int64 {
	w.Helper()
	a := appended{key: key, value: value, sent: time.Now(), committed: -1}
	if n := len(w.appends); n > 0 {
		a.committed = w.appends[n-1].committed
	}
	timestamp := int64(len(w.appends)%2)*4_070_908_800_000 + 1
	raw := []byte(value)
	if value == "" {
		raw = nil
	}
	producer := a.sent.UnixMilli() // a new one each time; retries are still recognized
	a.offset = w.produce(record.NewBuilder(timestamp, record.None).Producer(producer, 0, 0).Append(timestamp, []byte(key), raw))
	w.appends = append(w.appends, a)
	return a.offset
}

// putEverySecond appends for a while.
func (w *world) putEverySecond(seconds int) {
	w.Helper()
	for range seconds {
		w.put(fmt.Sprint("key-", len(w.appends)%7), fmt.Sprint("value-", len(w.appends)))
		time.Sleep(time.Second)
	}
}

// commit commits an offset for group "g", and then appends a record so that the model knows where the commit is in the log.
func (w *world) commit(offset int64) {
	w.Helper()
	w.untilAccepted(&kmsg.OffsetCommitRequest{Version: 7, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: storage.DefaultTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
	}}, func(r kmsg.Response) int16 { return r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode })
	w.put("commits", fmt.Sprint(offset))
	w.appends[len(w.appends)-1].committed = offset
}

// end returns the offset after the last acknowledged record.
func (w *world) end() int64 { return w.appends[len(w.appends)-1].offset + 1 }

// running is a backup process.
type running struct {
	w      *world
	host   string
	ip     netip.Addr
	store  *faultyStore
	shift  atomic.Int64 // of its wall clock
	cancel context.CancelFunc
	kill   chan struct{}
	exited chan error
}

func (w *world) options() Options {
	return Options{
		Store: w.store, Writer: "w1", Owner: "shop/orders", Interval: 5 * time.Second, Retention: 14 * 24 * time.Hour,
		Bootstrap: w.q.Addresses(config.Controller), NodeID: 9999, Topic: storage.DefaultTopic,
		FS: vfs.NewMem(), Scratch: "/scratch", Dial: w.q.Net.Dial, Log: slog.New(slog.NewTextHandler(w.Output(), nil)),
		limits: defaultLimits,
	}
}

func (w *world) startBackup(changes ...func(*Options)) *running {
	w.Helper()
	*w.backups++
	b := &running{w: w, host: fmt.Sprint("backup-", *w.backups), kill: make(chan struct{}), exited: make(chan error, 1)}
	b.ip, b.store = w.q.Net.AddHost(b.host), &faultyStore{Store: w.store}
	o := w.options()
	o.Store, o.Dial, o.Kill, o.Log = b.store, w.q.Net.DialFrom(b.ip), b.kill, o.Log.With("member", b.host)
	o.wall = func() time.Time { return time.Now().Add(time.Duration(b.shift.Load())) }
	var err error
	o.Health, err = w.q.Net.Listen(w.Context(), "tcp", b.host+":8080")
	must(w, err)
	for _, change := range changes {
		change(&o)
	}
	ctx, cancel := context.WithCancel(context.Background())
	b.cancel = cancel
	go func() { b.exited <- Run(ctx, o) }()
	w.Cleanup(b.sigkill)
	return b
}

func (b *running) sigterm() error {
	b.cancel()
	b.cancel = nil
	return <-b.exited
}

func (b *running) sigkill() {
	if b.cancel != nil {
		close(b.kill)
		if err := <-b.exited; !errors.Is(err, server.ErrKilled) {
			b.w.Errorf("the backup exited with %v", err)
		}
		b.cancel()
		b.cancel = nil
	}
}

func (b *running) get(path string) []byte {
	b.w.Helper()
	response, err := b.w.q.Net.HTTPClient().Get("http://" + b.host + ":8080" + path)
	must(b.w, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(b.w, err)
	return body
}

func (b *running) status() (s status.Backup) {
	b.w.Helper()
	must(b.w, json.Unmarshal(b.get(status.BackupPath), &s))
	return s
}

// await waits for a reason whose message contains a text.
func (b *running) await(within time.Duration, reason, text string) status.Backup {
	b.w.Helper()
	for deadline := time.Now().Add(within); ; time.Sleep(time.Second) {
		if s := b.status(); s.Reason == reason && strings.Contains(s.Message, text) {
			return s
		} else if time.Now().After(deadline) {
			b.w.Fatalf("after %v the status is %+v, want %s with %q", within, s, reason, text)
		}
	}
}

func (b *running) current() *running {
	b.w.Helper()
	b.await(10*time.Second, status.BackupCurrent, "")
	return b
}

// faultyStore calls a hook in place of each request. The hook decides whether to make the request.
type faultyStore struct {
	store.Store
	hook atomic.Pointer[func(ctx context.Context, op, name string, do func() error) error]
	skew atomic.Int64
}

func (s *faultyStore) intercept(hook func(ctx context.Context, op, name string, do func() error) error) {
	s.hook.Store(&hook)
}

// fail makes requests of one kind fail, or all if op is empty.
func (s *faultyStore) fail(op, text string) {
	s.intercept(func(_ context.Context, called, _ string, do func() error) error {
		if op == "" || op == called {
			return errors.New(text)
		}
		return do()
	})
}

func (s *faultyStore) heal() { s.hook.Store(nil) }

func (s *faultyStore) call(ctx context.Context, op, name string, do func() error) error {
	if hook := s.hook.Load(); hook != nil {
		return (*hook)(ctx, op, name, do)
	}
	return do()
}

func (s *faultyStore) Put(ctx context.Context, name string, data []byte) error {
	data = slices.Clone(data) // the hook may let it land later
	return s.call(ctx, "put", name, func() error { return s.Store.Put(ctx, name, data) })
}

func (s *faultyStore) Get(ctx context.Context, name string) (data []byte, err error) {
	err = s.call(ctx, "get", name, func() (err error) {
		data, err = s.Store.Get(ctx, name)
		return err
	})
	return data, err
}

func (s *faultyStore) List(ctx context.Context, visit func(string, int64)) error {
	return s.call(ctx, "list", "", func() error { return s.Store.List(ctx, visit) })
}

func (s *faultyStore) Delete(ctx context.Context, name string) error {
	return s.call(ctx, "delete", name, func() error { return s.Store.Delete(ctx, name) })
}

func (s *faultyStore) ClockSkew() time.Duration { return time.Duration(s.skew.Load()) }

func (w *world) catalog() *Catalog {
	w.Helper()
	c, err := List(w.Context(), w.store)
	must(w, err)
	return c
}

func (w *world) chains() []*Chain { return w.catalog().Histories[0].Chains }

func objectNames(t testing.TB, s store.Store) (names []string) {
	must(t, s.List(t.Context(), func(name string, _ int64) { names = append(names, name) }))
	return names
}

func restoreOptions(t testing.TB, s store.Store, r Request) RestoreOptions {
	text := "node.id=0\nlog.dirs=" + memquorum.Dir + "\nlisteners=CONTROLLER://a:1\ncontroller.quorum.bootstrap.servers=a:1"
	c, err := config.Parse("restore.properties", []byte(text), config.Host{})
	must(t, err)
	return RestoreOptions{Store: s, Request: r, FS: vfs.NewMem(), Config: c}
}

func (w *world) tryRestore(r Request, changes ...func(*RestoreOptions)) (Result, vfs.FS, error) {
	o := restoreOptions(w, w.store, r)
	for _, change := range changes {
		change(&o)
	}
	result, err := Restore(w.Context(), o)
	if formatted, _ := vfs.Exists(o.FS, memquorum.Dir+"/"+metaFile); formatted != (err == nil) {
		w.Errorf("meta.properties exists: %v, but the restore returned %v", formatted, err)
	}
	return result, o.FS, err
}

// restore restores a point, and compares its records and its consumer group with what the quorum had acknowledged.
func (w *world) restore(r Request, changes ...func(*RestoreOptions)) (Result, vfs.FS) {
	w.Helper()
	result, disk, err := w.tryRestore(r, changes...)
	must(w, err)
	got, gotCommitted := contents(w, disk)
	want, committed := map[string]string{}, []int64{-1}
	for _, a := range w.appends {
		if a.offset >= result.Offset {
			committed = append(committed, a.committed) // the commit before this append may be in or out
			break
		}
		if want[a.key], committed[0] = a.value, a.committed; a.value == "" {
			delete(want, a.key)
		}
		if !r.ToTime.IsZero() && a.sent.After(r.ToTime) {
			w.Errorf("%v contains offset %d, which was sent at %v", r, a.offset, a.sent)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" || !slices.Contains(committed, gotCommitted) {
		w.Fatalf("%v, restored as %+v: the group is at %d, want one of %v; records (-want +got):\n%s", r, result, gotCommitted, committed, diff)
	}
	return result, disk
}

// restoreAll checks that the latest point has every acknowledged record.
func (w *world) restoreAll(changes ...func(*RestoreOptions)) (Result, vfs.FS) {
	w.Helper()
	result, disk := w.restore(Request{}, changes...)
	if result.Offset < w.end() {
		w.Fatalf("the latest point is offset %d, but the quorum acknowledged up to %d", result.Offset, w.end())
	}
	return result, disk
}

func (w *world) refused(r Request, parts ...string) {
	w.Helper()
	_, _, err := w.tryRestore(r)
	wantError(w, err, parts...)
}

// contents returns the current values in a directory, and the offset of group "g".
func contents(t testing.TB, disk vfs.FS) (map[string]string, int64) {
	t.Helper()
	dir, err := storage.Open(disk, memquorum.Dir, storage.Options{})
	must(t, err)
	defer dir.Abandon()
	values, groups := map[string]string{}, state.NewGroups()
	if all := dir.Checkpoints(); len(all) > 0 {
		groups.Begin(all[len(all)-1].ID.Offset, all[len(all)-1].Groups)
	}
	must(t, dir.Walk(0, dir.Log.End(), func(b record.Batch) error {
		if b.IsControl() {
			groups.Append(b)
			return nil
		}
		for r, err := range b.Records() {
			if err != nil {
				return err
			}
			if values[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(values, string(r.Key))
			}
		}
		return nil
	}))
	groups.Committed(dir.Log.End())
	return values, group.PositionOf(groups.Value("offset/g")).Offset
}

// startRestored starts the quorum that a restore has created, on the same network and with the same store.
func (w *world) startRestored(name string, result Result, disk vfs.FS) *world {
	q := memquorum.New(w.T, memquorum.Options{Voters: 1, Name: name, ClusterID: result.ClusterID, Net: w.q.Net})
	q.Members[0].Disk = disk
	q.Members[0].Start()
	q.Leader()
	kept := slices.DeleteFunc(slices.Clone(w.appends), func(a appended) bool { return a.offset >= result.Offset })
	return &world{T: w.T, q: q, store: w.store, appends: kept, backups: w.backups}
}
