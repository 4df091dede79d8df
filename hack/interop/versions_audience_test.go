//go:build interop

package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// audience is a quorum of three voters with a writer, and a consumer of each client version.
type audience struct {
	*cluster
	voters    []*member
	consumers []*consumer
	written   timeline    // the acknowledged appends
	idle      atomic.Bool // the writer appends nothing
	pauseFile string      // while it exists, the applications do not poll
}

// starting lets one audience start at a time, because its programs then need far more CPU than later.
var starting sync.Mutex

// startAudience returns when every consumer has a record. The programs get the environment variables env.
func startAudience(t *testing.T, versions []clientVersion, env ...string) *audience {
	t.Helper()
	starting.Lock()
	defer starting.Unlock()
	a := &audience{cluster: newCluster(t, true, ours, ours, ours), pauseFile: filepath.Join(t.TempDir(), "pause")}
	a.voters = slices.Clone(a.members)
	var servers []string
	for _, m := range a.voters {
		a.allowGroups(m)
		servers = append(servers, m.client())
	}
	a.start(a.voters...)
	a.leader(-1)

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	writer := openLog(t, servers)
	running.Go(func() { a.write(writer) })
	for _, v := range versions {
		c := &consumer{clientVersion: v}
		a.consumers = append(a.consumers, c)
		if v.run == nil {
			reader := openLog(t, servers)
			running.Go(func() { a.follow(reader, c) })
		} else {
			c.start(t, append(env, "CLIENT_PAUSE="+a.pauseFile), strings.Join(servers, ","))
		}
	}
	if behind := a.await(0, 3*time.Minute); behind != nil {
		t.Fatalf("%s got no first record. Its log ends:\n%s", behind[0].name, behind[0].lastLines())
	}
	return a
}

// allowGroups takes the member out of the opaque mode, in which kafkajs cannot read.
func (a *audience) allowGroups(m *member) {
	config := strings.Replace(readFile(a.t, m.config), "topic.mode=opaque", "log.reserve.bytes=0\nlog.ballast.bytes=0", 1)
	m.config = writeFile(a.t, "member.properties", config)
}

// newObserver formats an observer, but does not start it.
func (a *audience) newObserver(id int) *member {
	a.extra = []string{"broker.rack=" + observerRack}
	m := a.join(id, ours, true)
	a.members = slices.Clone(a.voters) // the bootstrap servers of the next observer
	a.allowGroups(m)
	return m
}

func openLog(t *testing.T, servers []string) *client.Log {
	t.Helper()
	log, err := (&client.Client{}).OpenLog(servers, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(log.Close)
	return log
}

// appendEvery is also the resolution of the measured delays.
const appendEvery = time.Second

func (a *audience) write(log *client.Log) {
	ctx := a.t.Context()
	for i := 0; ctx.Err() == nil; time.Sleep(appendEvery) {
		if a.idle.Load() {
			continue
		}
		i++
		offset, err := log.Append(ctx, []byte(strconv.Itoa(i)), []byte("v"))
		if err == nil {
			a.written.add(offset)
		} else if ctx.Err() == nil {
			a.t.Errorf("append: %v", err)
		}
	}
}

// follow is the scenario "read" for quorum/client.
func (a *audience) follow(log *client.Log, c *consumer) {
	ctx := a.t.Context()
	for r, err := range log.Records(ctx, client.ReadOptions{Follow: true}) {
		if err != nil {
			fmt.Fprintln(c, err)
			return
		}
		c.received.add(r.Offset)
		for a.isPaused() && ctx.Err() == nil {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (a *audience) isPaused() bool {
	_, err := os.Stat(a.pauseFile)
	return err == nil
}

// await waits until every consumer has a record after the offset. It returns those that have none.
func (a *audience) await(offset int64, limit time.Duration) (behind []*consumer) {
	for deadline := time.Now().Add(limit); ; time.Sleep(200 * time.Millisecond) {
		behind = nil
		for _, c := range a.consumers {
			if c.received.last() <= offset {
				behind = append(behind, c)
			}
		}
		if behind == nil || time.Now().After(deadline) {
			return behind
		}
	}
}

// checkOrder checks that each consumer got the records in order, once and without a gap.
func (a *audience) checkOrder() {
	a.t.Helper()
	for _, c := range a.consumers {
		if strings.HasPrefix(c.name, "kafkajs") {
			continue // it restarts after errors, and continues at the end because the program commits nothing
		}
		got, want := c.received.offsets(), a.written.offsets()
		want = want[max(slices.Index(want, got[0]), 0):]
		if n := min(len(got), len(want)); !slices.Equal(got[:n], want[:n]) {
			a.t.Errorf("%s got the offsets %v, want %v", c.name, got[:n], want[:n])
		}
	}
}

// consumer is a running client. It is the io.Writer for its own output.
type consumer struct {
	clientVersion
	received timeline

	mu      sync.Mutex
	partial string   // the start of a line
	log     []string // the lines that report no record
}

func (c *consumer) start(t *testing.T, env []string, servers string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), c.run[0], slices.Concat(c.run[1:], []string{servers, clusterMetadata.name, "read"})...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = c, c
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it was killed
}

var recordLine = regexp.MustCompile(`^record (\d+)$`)

func (c *consumer) Write(text []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	lines := strings.Split(c.partial+string(text), "\n")
	c.partial = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		if match := recordLine.FindStringSubmatch(line); match != nil {
			offset, _ := strconv.ParseInt(match[1], 10, 64) // the pattern allows only digits
			c.received.add(offset)
		} else {
			c.log = append(c.log, fmt.Sprintf("%s %.300s", clock(time.Now()), line))
		}
	}
	return len(text), nil
}

// lastLines returns the end of the consumer's log.
func (c *consumer) lastLines() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(c.log[max(len(c.log)-20, 0):], "\n")
}

func clock(t time.Time) string { return t.Format("15:04:05.0") }

// timeline records when offsets were acknowledged or received.
type timeline struct {
	mu      sync.Mutex
	entries []timedOffset
}

type timedOffset struct {
	offset int64
	at     time.Time
}

func (l *timeline) add(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, timedOffset{offset, time.Now()})
}

func (l *timeline) all() []timedOffset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.entries)
}

func (l *timeline) offsets() (offsets []int64) {
	for _, e := range l.all() {
		offsets = append(offsets, e.offset)
	}
	return offsets
}

// last returns the latest offset, or -1.
func (l *timeline) last() int64 {
	all := l.all()
	if len(all) == 0 {
		return -1
	}
	return all[len(all)-1].offset
}

// reached returns when the timeline first had this offset or a later one. If it has none yet, that is now.
func (l *timeline) reached(offset int64) time.Time {
	for _, e := range l.all() {
		if e.offset >= offset {
			return e.at
		}
	}
	return time.Now()
}
