package backup

import (
	"context"
	"fmt"
	"net"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/server"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// maxMarks limits the marks that are kept in memory until they are stored. At one mark per second, it
// is enough for a store outage of a day and a half.
const maxMarks = 1 << 17

const (
	// maxResponseTime is how long a Fetch may take if its response is to become a mark. A later response may have waited in
	// the socket while the process was suspended, and then says nothing about the present.
	maxResponseTime = 2 * time.Second

	// A stopping backup fetches until the leader has reported nothing new for drainQuiet, or no leader has responded for
	// drainSilence, but at most for drainMax. That outlasts the members' default shutdown timeout.
	drainQuiet   = time.Second
	drainSilence = 3 * time.Second
	drainMax     = 7 * time.Second
)

// observer is the backup's own member of the quorum. It cannot vote, serves no clients and compacts
// nothing. It runs package server like any member, which takes care of finding the leader, truncation,
// snapshots and TLS. This type adds only the marks, which record the leader's high watermark over
// time.
type observer struct {
	clusterID string
	wall      func() time.Time
	kill      chan struct{}
	exited    chan struct{}
	err       error // why it exited

	mu        sync.Mutex
	dir       *storage.Dir // the observer's data directory; nil until the first Fetch response
	committed int64
	leader    int64          // the highest high watermark that a leader has reported; at least committed
	busy      time.Time      // when a response last advanced committed, or showed that more is to come
	marks     []observedMark // oldest first; one per second, from the last Fetch response in that second
	contact   time.Time      // when the last successful response or a part of one arrived, or else when the observer started
	refused   raft.ErrorCode // the error code of the last response; NoError if it succeeded
	steppedBy time.Duration  // how far the wall clock is behind the last mark
}

// observedMark is a mark, and the newest snapshot that the observer had when it took the mark. A chain
// can start from any such pair. A snapshot may contain consumer group records from beyond its own
// offset, but never from beyond a mark that was taken after it.
type observedMark struct {
	mark
	snapshot raft.OffsetAndEpoch
}

// startObserver starts an observer on an empty directory.
func (p *process) startObserver(ctx context.Context) (*observer, error) {
	clusterID, host, err := p.identify(ctx)
	if err != nil {
		return nil, err
	}
	dir := path.Join(p.scratch, observerDir)
	if err := emptyMemberDir(p.FS, dir); err != nil {
		return nil, err
	}
	properties, err := config.Render(map[string]string{
		"node.id":                             strconv.Itoa(int(p.NodeID)),
		"cluster.id":                          clusterID,
		"observer.only":                       "true",
		"topic.mode":                          string(config.Opaque),
		"topic.name":                          p.Topic,
		"topic.id":                            p.TopicID,
		"listeners":                           config.Controller + "://" + net.JoinHostPort(host, "0"),
		"controller.quorum.bootstrap.servers": strings.Join(p.Bootstrap, ","),
		"log.dirs":                            dir,
		"log.ballast.bytes":                   "0",
		"log.fill.ahead.bytes":                "0",
		"metadata.log.segment.bytes":          strconv.FormatInt(max(p.limits.keepBytes/8, 1<<20), 10),
		"metadata.max.retention.bytes":        strconv.FormatInt(p.limits.keepBytes, 10),

		"metadata.log.max.record.bytes.between.snapshots": strconv.FormatInt(p.limits.keepBytes/32, 10),
	})
	if err != nil {
		return nil, err
	}
	cfg, err := config.Parse("the backup's observer", properties, config.Host{})
	if err != nil {
		return nil, &server.Fatal{Token: server.ConfigInvalid, Message: err.Error(), Err: err}
	}
	o := &observer{clusterID: clusterID, wall: p.wall, kill: make(chan struct{}), exited: make(chan struct{}), contact: time.Now()}
	go func() {
		defer close(o.exited)
		o.err = server.Run(context.WithoutCancel(ctx), server.Options{
			Config: cfg, FS: p.FS, Log: p.Log, Listen: listenNowhere, Dial: p.Dial, AccessFile: p.AccessFile,
			Kill: o.kill, OnFetch: o.onFetch,
		})
	}()
	return o, nil
}

// identify returns the cluster id, and a host that the observer may advertise.
func (p *process) identify(ctx context.Context) (clusterID, host string, err error) {
	if p.AccessFile == "" {
		ctx, cancel := context.WithTimeout(ctx, noContactAfter)
		defer cancel()
		q, err := (&client.Client{Dial: p.Dial, Topic: p.Topic}).DescribeQuorum(ctx, p.Bootstrap)
		if err != nil {
			return "", "", err
		}
		return q.ClusterID, identity.BackupHost, nil
	}
	file := path.Join(path.Dir(p.AccessFile), identity.MemberFile)
	invalid := func(err error) error {
		return &server.Fatal{Token: server.ConfigInvalid, Message: fmt.Sprintf("%s: %v", file, err), Err: err}
	}
	text, err := vfs.ReadFile(p.FS, file)
	if err != nil {
		return "", "", invalid(err)
	}
	_, chain, err := identity.ReadKeyPair(text)
	if err != nil {
		return "", "", invalid(err)
	}
	name, err := identity.NameOf(chain[0])
	if err != nil {
		return "", "", invalid(err)
	}
	hosts := slices.Clone(chain[0].DNSNames)
	for _, ip := range chain[0].IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return name.Cluster, append(hosts, identity.BackupHost)[0], nil
}

// stop discards the observer. Its directory is never used again, so it needs no clean shutdown.
func (o *observer) stop() {
	close(o.kill)
	<-o.exited
}

func (o *observer) onFetch(f server.Fetched) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.refused = f.Refused
	if f.Refused != raft.NoError {
		return
	}
	o.contact = time.Now()
	if f.Partial {
		o.busy = o.contact
		return
	}
	o.dir = f.Dir
	if f.LeaderHighWatermark != o.committed {
		o.busy = o.contact
	}
	o.committed = max(o.committed, f.HighWatermark)
	o.leader = max(o.leader, o.committed, f.LeaderHighWatermark)
	now := o.wall()
	// Round(0) selects the wall clock. The monotonic clock stands still while the machine is suspended.
	if f.LeaderHighWatermark <= 0 || time.Since(f.Sent.Round(0)) > maxResponseTime {
		return
	}
	// Round the time up, so that every record below the mark's offset was committed by the mark's time.
	m := observedMark{mark: mark{Time: now.UnixMilli() + 1, Offset: max(f.LeaderHighWatermark, o.committed)}}
	if all := f.Dir.Checkpoints(); len(all) > 0 {
		m.snapshot = all[len(all)-1].ID
	}
	if n := len(o.marks); n > 0 {
		last := o.marks[n-1]
		o.steppedBy = time.Duration(last.Time-m.Time) * time.Millisecond
		if m.Time < last.Time || m.Time == last.Time && m.Offset == last.Offset {
			return // the clock stepped back; marks resume when it has caught up
		}
		m.Offset = max(m.Offset, last.Offset)
		if m.Time/1000 == last.Time/1000 {
			o.marks = o.marks[:n-1]
		} else if n == maxMarks {
			o.marks = slices.Delete(o.marks, 0, maxMarks/8)
		}
	}
	o.marks = append(o.marks, m)
}

// position returns the directory, and the offset below which its log is committed.
func (o *observer) position() (*storage.Dir, int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.dir, o.committed
}

func (o *observer) leaderHighWatermark() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.leader
}

// drain waits for the last records before the backup stops. If the members stop at the same time, they still acknowledge
// appends for a moment, and the leader may change.
func (o *observer) drain(ctx context.Context) {
	began := time.Now()
	for sleep.For(ctx, pollInterval) {
		o.mu.Lock()
		waited := time.Since(began)
		quiet := min(o.contact.Sub(o.busy), o.contact.Sub(began))
		silence := min(time.Since(o.contact), waited)
		o.mu.Unlock()
		if quiet >= drainQuiet || silence >= drainSilence || waited >= drainMax {
			return
		}
	}
}

// reached returns the marks at or below an offset. The caller holds the lock.
func (o *observer) reached(offset int64) []observedMark {
	return o.marks[:sort.Search(len(o.marks), func(i int) bool { return o.marks[i].Offset > offset })]
}

// base returns the mark at which a new chain would start: the newest one that the observer's log has
// reached. It returns false if there is none, or if the log does not cover the range from the mark's
// snapshot to the mark.
func (o *observer) base() (observedMark, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	marks := o.reached(o.committed)
	if len(marks) == 0 {
		return observedMark{}, false
	}
	m := marks[len(marks)-1]
	return m, m.snapshot.Offset <= m.Offset && o.dir.Log.Start() <= m.snapshot.Offset
}

// marksAfter returns up to limit marks that are newer than the given mark, and whose offsets are at
// most upTo.
func (o *observer) marksAfter(after mark, upTo int64, limit int) []mark {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := o.reached(upTo)
	all = all[sort.Search(len(all), func(i int) bool { return all[i].Time > after.Time || all[i].Offset > after.Offset }):]
	var marks []mark
	for _, m := range all[:min(len(all), limit)] {
		marks = append(marks, m.mark)
	}
	return marks
}

// silence returns how long there has been no good response from the leader, and the likely cause.
func (o *observer) silence() (time.Duration, string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	why := "no leader responds; the backup's log has the details"
	switch o.refused {
	case raft.NoError:
	case raft.ThrottlingQuotaExceeded:
		why = "the leader refuses another observer: raise quorum.max.observers, or remove one"
	case raft.InvalidRequest:
		why = "the quorum refuses the backup with INVALID_REQUEST: check that the topic's name and id are the quorum's"
	default:
		why = "the quorum refuses the backup with " + wire.ErrorName(o.refused)
	}
	return time.Since(o.contact), why
}

// clockSteppedBack reports whether the wall clock was set back by more than maxClockSkew. No marks are
// taken until the clock has caught up, which would then take too long.
func (o *observer) clockSteppedBack() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.steppedBy > maxClockSkew
}

// listenNowhere gives the observer the listener that every member must have, without opening a port. No peer connects to it.
func listenNowhere(context.Context, string, string) (net.Listener, error) {
	return &closedPort{closed: make(chan struct{})}, nil
}

type closedPort struct {
	once   sync.Once
	closed chan struct{}
}

func (l *closedPort) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

func (l *closedPort) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *closedPort) Addr() net.Addr { return &net.TCPAddr{} }
