package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// container is what a member's pod has: a configuration file, a volume and a termination log.
type container struct {
	t       *testing.T
	root    string
	config  string // path of the file
	data    string
	last    string // the termination log
	fs      vfs.FS
	clients string // address of the CLIENT listener
}

// newContainer makes a sole voter's pod with its directory formatted. edit changes the properties before they are written.
func newContainer(t *testing.T, edit func(map[string]string)) *container {
	t.Helper()
	root := t.TempDir()
	c := &container{t: t, root: root, config: filepath.Join(root, "quorum.properties"), data: filepath.Join(root, "data"), last: filepath.Join(root, "last")}
	c.fs = vfs.Mount(vfs.OS, map[string]string{root: root, "/dev/termination-log": c.last})
	ports := make([]string, 2)
	for i := range ports {
		l, err := memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ports[i] = l.Addr().String()
	}
	c.clients = ports[1]
	values := map[string]string{
		"node.id":                             "0",
		"listeners":                           fmt.Sprintf("CONTROLLER://%s,CLIENT://%s", ports[0], ports[1]),
		"controller.quorum.bootstrap.servers": ports[0],
		"log.dirs":                            c.data,
		"lock.timeout.ms":                     "100",
	}
	if edit != nil {
		edit(values)
	}
	var text strings.Builder
	for k, v := range values {
		fmt.Fprintf(&text, "%s=%s\n", k, v)
	}
	for file, content := range map[string]string{c.config: text.String(), c.last: ""} {
		if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	c.format(0, unreachable, 0)
	return c
}

var unreachable = raft.Endpoint{Name: "CONTROLLER", Host: "127.0.0.1", Port: 1}

// format replaces the container's directory by a new one for that node. All voters have the same endpoint.
func (c *container) format(node raft.NodeID, endpoint raft.Endpoint, voters ...raft.NodeID) {
	c.t.Helper()
	o := storage.FormatOptions{ClusterID: "one-cluster", NodeID: node, KRaftVersion: 1}
	for _, id := range voters {
		key := raft.ReplicaKey{ID: id, DirectoryID: raft.UUID{0: 0x10 + byte(id)}}
		o.InitialVoters = append(o.InitialVoters, raft.Voter{Key: key, Endpoints: []raft.Endpoint{endpoint}, KRaft: raft.VersionRange{Max: 1}})
	}
	if err := errors.Join(os.RemoveAll(c.data), storage.Format(c.fs, c.data, o)); err != nil {
		c.t.Fatal(err)
	}
}

func (c *container) env(args ...string) Env {
	return Env{
		Args: args, Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: new(bytes.Buffer),
		LookupEnv: func(string) (string, bool) { return "", false }, FS: c.fs,
		Listen: memnet.For(c.t).Listen, Dial: memnet.For(c.t).Dial,
	}
}

// fails runs the member, which must exit by itself with one line that has the given error code.
func (c *container) fails(token string, says ...string) {
	c.t.Helper()
	env := c.env("run", "--config", c.config, "--log-level", "error")
	c.end(env, Run(c.t.Context(), env), token, says...)
}

func (c *container) end(env Env, code int, token string, says ...string) {
	c.t.Helper()
	line := env.Stderr.(*bytes.Buffer).String()
	last, err := os.ReadFile(c.last)
	if err != nil {
		c.t.Fatal(err)
	}
	if code == 0 || strings.Count(line, "\n") != 1 || !strings.HasPrefix(line, "quorum: "+token+": ") {
		c.t.Errorf("exit code %d, standard error %q; want one line with %s", code, line, token)
	}
	if "quorum: "+string(last) != line {
		c.t.Errorf("termination log %q, standard error %q", last, line)
	}
	for _, s := range says {
		if !strings.Contains(line, s) {
			c.t.Errorf("standard error %q does not name %q", line, s)
		}
	}
}

func TestRunNamesWhatIsWrongWithTheConfiguration(t *testing.T) {
	tests := []struct {
		name, key, value string
		says             []string
	}{
		{"unknown key", "log.dir", "/x", []string{"log.dir", "quorum.properties"}},
		{"bad number", "controller.quorum.fetch.timeout.ms", "soon", []string{"controller.quorum.fetch.timeout.ms", "soon"}},
		{"bad choice", "topic.mode", "both", []string{"topic.mode", "both", "keyed", "opaque"}},
		{"missing listener", "listeners", "CLIENT://127.0.0.1:9092", []string{"listeners", "CONTROLLER"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := newContainer(t, func(v map[string]string) { v[test.key] = test.value })
			c.fails("CONFIG_INVALID", test.says...)
		})
	}
	t.Run("no file", func(t *testing.T) {
		c := newContainer(t, nil)
		c.config += ".missing"
		c.fails("CONFIG_INVALID", c.config, "no such file")
	})
}

func TestRunRefusesPlaintextBeyondLoopback(t *testing.T) {
	const remedy = "listener.security.protocol.map=CLIENT:PLAINTEXT"
	c := newContainer(t, func(v map[string]string) {
		v["advertised.listeners"] = v["listeners"]
		v["listeners"] = strings.Replace(v["listeners"], "CLIENT://127.0.0.1", "CLIENT://", 1)
	})
	c.fails("CONFIG_INVALID", c.config, "reaches CLIENT would", "--access-file", remedy)

	// A start that gets to the check of the directory was permitted.
	c.format(7, unreachable, 7)
	text, err := os.ReadFile(c.config)
	if err != nil {
		t.Fatal(err)
	}
	for _, start := range []struct{ line, variable, token string }{
		{line: remedy, token: "NODE_ID_MISMATCH"},
		{line: "config.revision=orders-1", variable: config.HostVariable, token: "NODE_ID_MISMATCH"},
		{line: "config.revision=mine", token: "CONFIG_INVALID"},
		{variable: config.HostVariable, token: "CONFIG_INVALID"},
	} {
		if err := os.WriteFile(c.config, []byte(string(text)+start.line), 0o644); err != nil {
			t.Fatal(err)
		}
		env := c.env("run", "--config", c.config, "--log-level", "error")
		env.LookupEnv = func(name string) (string, bool) { return "", name == start.variable }
		c.end(env, Run(t.Context(), env), start.token)
	}
}

func TestRunRefusesDirectoriesThatAreNotItsOwn(t *testing.T) {
	t.Run("not formatted", func(t *testing.T) {
		c := newContainer(t, nil)
		if err := os.RemoveAll(c.data); err != nil {
			t.Fatal(err)
		}
		c.fails("NOT_FORMATTED", c.data, "quorum format")
		if _, err := storage.ReadMeta(c.fs, c.data); err == nil {
			t.Error("the directory is formatted now")
		}
	})
	t.Run("another cluster", func(t *testing.T) {
		newContainer(t, func(v map[string]string) { v["cluster.id"] = "another-cluster" }).fails("CLUSTER_ID_MISMATCH", "one-cluster", "another-cluster")
	})
	t.Run("another node", func(t *testing.T) {
		newContainer(t, func(v map[string]string) { v["node.id"] = "7" }).fails("NODE_ID_MISMATCH", "0", "7")
	})
	t.Run("in use", func(t *testing.T) {
		c := newContainer(t, nil)
		lock, err := vfs.OS.Lock(filepath.Join(c.data, ".lock"))
		if err != nil {
			t.Fatal(err)
		}
		defer lock.Close()
		c.fails("DIR_LOCKED", ".lock", "100ms")
	})
	t.Run("read-only", func(t *testing.T) {
		c := newContainer(t, nil)
		lasting := c.fs
		c.fs = vfs.WithFaults(lasting, func(call vfs.Call) error {
			if strings.HasPrefix(call.Path, c.data) {
				return vfs.ReadOnly(call)
			}
			return nil
		})
		c.fails("NOT_WRITABLE", c.data)
	})
}

// Two nodes get each other's directory. Both refuse it and change nothing, and both start again with
// their own. Covers ST-19 of the conformance index.
func TestSwappedDirectories(t *testing.T) {
	nodes := []*container{newContainer(t, nil), newContainer(t, nil)}
	nodes[1].format(1, unreachable, 1)
	text, err := os.ReadFile(nodes[1].config)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(nodes[1].config, []byte(strings.ReplaceAll(string(text), "node.id=0", "node.id=1")), 0o600); err != nil {
		t.Fatal(err)
	}
	write := func(client *kgo.Client) {
		if _, err := nodes[0].append(client, 1); err != nil {
			t.Error(err)
		}
	}
	for _, n := range nodes {
		n.runFor(write)
	}
	before := []map[string]string{contents(t, nodes[0].data), contents(t, nodes[1].data)}
	swap := func() {
		t.Helper()
		aside := nodes[0].data + ".aside"
		for _, move := range [][2]string{{nodes[0].data, aside}, {nodes[1].data, nodes[0].data}, {aside, nodes[1].data}} {
			if err := os.Rename(move[0], move[1]); err != nil {
				t.Fatal(err)
			}
		}
	}
	swap()
	nodes[0].fails("NODE_ID_MISMATCH", "node 1", "node.id=0")
	nodes[1].fails("NODE_ID_MISMATCH", "node 0", "node.id=1")
	swap()
	for i, n := range nodes {
		if after := contents(t, n.data); !maps.Equal(after, before[i]) {
			t.Errorf("the directory of node %d has changed", i)
		}
		n.runFor(write)
	}
}

// contents are the files below a directory.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		all[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestRunNamesThePortInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c := newContainer(t, func(v map[string]string) { v["listeners"] += ",HEALTH://" + l.Addr().String() })
	c.fails("PORT_IN_USE", "HEALTH", l.Addr().String())
}

// A member with a log but no quorum-state may have cast a vote that it no longer remembers. Covers
// ST-06 of the conformance index.
func TestMissingQuorumStateIsFatal(t *testing.T) {
	c := newContainer(t, nil)
	c.runFor(func(client *kgo.Client) {
		if _, err := c.append(client, 3); err != nil {
			t.Error(err)
		}
	})
	if err := os.Remove(filepath.Join(c.data, "__cluster_metadata-0", "quorum-state")); err != nil {
		t.Fatal(err)
	}
	c.fails("STATE_FILE_CORRUPT", "quorum-state")
}

// runFor runs the member while f does something with it, then stops it gracefully.
func (c *container) runFor(f func(*kgo.Client)) {
	c.t.Helper()
	defer background(c.t, c.env("run", "--config", c.config, "--log-level", "error"))()
	client := kafkaClient(c.t, []string{c.clients})
	defer client.Close()
	f(client)
}

func (c *container) append(client *kgo.Client, n int) (acked int, err error) {
	for i := range n {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		err = client.ProduceSync(ctx, &kgo.Record{Key: []byte("k"), Value: fmt.Appendf(nil, "%d", i)}).FirstErr()
		cancel()
		if err != nil {
			return i, err
		}
	}
	return n, nil
}

// ST-13: a member whose disk fails exits with one line, and has all acknowledged records when it
// restarts.
func TestRunEndsWhenTheDiskFails(t *testing.T) {
	tests := []struct {
		name  string
		op    vfs.Op
		err   error
		token string
	}{
		{"full at a write", vfs.OpWrite, syscall.ENOSPC, "DISK_FULL"},
		{"full in mid-write", vfs.OpWrite, &vfs.ShortWrite{N: 20, Err: syscall.ENOSPC}, "DISK_FULL"},
		{"full at an fsync", vfs.OpSync, syscall.ENOSPC, "DISK_IO_ERROR"},
		{"failed fsync", vfs.OpSync, syscall.EIO, "DISK_IO_ERROR"},
		{"failed write", vfs.OpWrite, syscall.EIO, "DISK_IO_ERROR"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newContainer(t, nil)
				healthy := c.fs
				var calls atomic.Int64
				c.fs = vfs.WithFaults(healthy, func(call vfs.Call) error { // fail permanently, because a write to a full disk is retried after the ballast is deleted
					if call.Op == test.op && strings.HasSuffix(call.Path, ".log") && calls.Add(1) >= 8 {
						return test.err
					}
					return nil
				})
				env := c.env("run", "--config", c.config, "--log-level", "error")
				done := make(chan int, 1)
				go func() { done <- Run(t.Context(), env) }()
				client := kafkaClient(t, []string{c.clients})
				acked := 0
				stop := make(chan struct{})
				writing := make(chan struct{})
				go func() {
					defer close(writing)
					for {
						select {
						case <-stop:
							return
						default:
						}
						ctx, cancel := context.WithTimeout(context.Background(), time.Second)
						if client.ProduceSync(ctx, &kgo.Record{Key: []byte("k"), Value: fmt.Appendf(nil, "%d", acked)}).FirstErr() == nil {
							acked++
						}
						cancel()
					}
				}()
				code := <-done
				close(stop)
				client.Close()
				<-writing
				c.end(env, code, test.token)

				c.fs = healthy
				c.runFor(func(*kgo.Client) {
					reader := kafkaClient(t, []string{c.clients}, load.FromStart(storage.DefaultTopic))
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					defer cancel()
					for next := 0; next < acked; {
						fetches := reader.PollFetches(ctx)
						if err := fetches.Err(); err != nil {
							t.Fatalf("%d of %d acknowledged records read: %v", next, acked, err)
						}
						next += fetches.NumRecords()
					}
					reader.Close()
				})
				if acked == 0 {
					t.Error("nothing was acknowledged before the fault: the test shows nothing")
				}
			})
		})
	}
}

// observer.only does not demote a voter. The member logs a warning that says how to do that.
func TestRunWarnsOfAnObserverThatVotes(t *testing.T) {
	for _, only := range []string{"true", "false"} {
		c := newContainer(t, func(values map[string]string) { values["observer.only"] = only })
		env := c.env("run", "--config", c.config)
		out := newTail()
		env.Stderr = out
		interrupt := background(t, env)
		out.find(t, `msg="Opened log"`)
		interrupt()
		const says = `level=WARN msg="observer.only=true has no effect yet, as this member is a voter: remove it with quorum voter remove --node-id ID" voter=0`
		if n := strings.Count(out.String(), says); n != 1 && only == "true" || n != 0 && only == "false" {
			t.Errorf("observer.only=%s: warned %d times in\n%s", only, n, out)
		}
	}
}
