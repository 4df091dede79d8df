package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/testport"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// command is `quorum` in this process.
type command struct {
	cancel context.CancelFunc
	done   chan int
	stderr *bytes.Buffer
	out    *bufio.Reader
}

func start(t *testing.T, args ...string) *command {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	r, w := io.Pipe()
	c := &command{cancel: cancel, done: make(chan int, 1), stderr: new(bytes.Buffer), out: bufio.NewReader(r)}
	env := Env{
		Args: args, Stdin: strings.NewReader(""), Stdout: w, Stderr: c.stderr, LookupEnv: os.LookupEnv, FS: vfs.OS,
		Listen: memnet.For(t).Listen, Dial: memnet.For(t).Dial,
	}
	go func() {
		code := Run(ctx, env)
		w.Close()
		c.done <- code
	}()
	t.Cleanup(cancel)
	return c
}

// stop is Ctrl-C.
func (c *command) stop(t *testing.T) {
	t.Helper()
	c.cancel()
	go func() { _, _ = io.Copy(io.Discard, c.out) }()
	select {
	case code := <-c.done:
		if code != 0 {
			t.Fatalf("exit code %d: %s", code, c.stderr)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("has not ended 20 s after the interrupt")
	}
}

func (c *command) addresses(t *testing.T) devAddresses {
	t.Helper()
	var a devAddresses
	if err := json.NewDecoder(c.out).Decode(&a); err != nil {
		t.Fatalf("%v; standard error: %s", err, c.stderr)
	}
	return a
}

func kafkaClient(t *testing.T, brokers []string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	// After a refused connection or during an election, franz-go waits 5 s by default before it tries again.
	opts = append(opts, kgo.MetadataMinAge(50*time.Millisecond), kgo.Dialer(memnet.For(t).Dial))
	kafka, err := kgo.NewClient(append(opts, kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("__cluster_metadata"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	return kafka
}

// appendAndRead appends keyed records with franz-go's defaults and reads everything back from the beginning.
func appendAndRead(t *testing.T, brokers []string, from, n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	producer := kafkaClient(t, brokers)
	for { // first, or the test may hang in a bubble: see package memnet
		_, _, err := producer.ProducerID(ctx)
		if err == nil {
			break
		}
		if time.Sleep(10 * time.Millisecond); ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	for i := range n {
		producer.Produce(ctx, &kgo.Record{Key: fmt.Appendf(nil, "key-%d", from+i), Value: fmt.Appendf(nil, "value-%d", from+i)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Errorf("append %d: %v", from+i, err)
			}
		})
	}
	if err := producer.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	reader := kafkaClient(t, brokers, load.FromStart(storage.DefaultTopic))
	for next := 0; next < from+n; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("read after %d records: %v", next, err)
		}
		for _, r := range fetches.Records() {
			if (r.Offset+1)%record.JumpUnit == 0 && string(r.Key) == fmt.Sprintf("key-%d", next-1) {
				continue // the copy of the last record that a recovery appends
			}
			if string(r.Key) != fmt.Sprintf("key-%d", next) || string(r.Value) != fmt.Sprintf("value-%d", next) {
				t.Fatalf("record %d is %s=%s", next, r.Key, r.Value)
			}
			next++
		}
	}
}

func TestDevAppendsAndReadsHundredThousandRecords(t *testing.T) {
	n := 100_000
	if testing.Short() {
		n = 5_000
	}
	c := start(t, "dev", "-o", "json")
	a := c.addresses(t)
	if len(a.Client) != 4 || len(a.Controller) != 4 {
		t.Fatalf("addresses %+v, want those of three voters and an observer", a)
	}
	appendAndRead(t, a.Client, 0, n)
	c.stop(t)
	if _, err := os.Stat(a.Dir); !os.IsNotExist(err) {
		t.Errorf("%s is still there: %v", a.Dir, err)
	}
}

func TestDevKeepsItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		args := []string{"dev", "-o", "json", "--voters", "1", "--dir", t.TempDir()}
		for _, flags := range [][]string{{"--topic", "_cache"}, {"--observers", "2"}} {
			c := start(t, append(args, flags...)...)
			a := c.addresses(t)
			mustRun(t, "put", "k", "v", "--topic", "_cache", "--bootstrap", a.Client[0])
			if a.Topic != "_cache" {
				t.Errorf("%v: the topic is %q", flags, a.Topic)
			}
			c.stop(t)
		}
		if code, _, stderr := on(t, vfs.OS, append(args, "--topic", "other")...); code != 1 || !strings.Contains(stderr, "the topic _cache") {
			t.Errorf("another --topic: code %d, %s", code, stderr)
		}
	})
}

func TestDevUserHasTheFilesOfASecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "dev", "--tls", "--topic", "settings", "--voters", "1", "-o", "json")
		defer c.stop(t)
		user := filepath.Dir(c.addresses(t).ClientProperties)

		for name, want := range map[string]string{
			"username": devUser, "password": "", "ca.crt": "CERTIFICATE", "bootstrap.servers": "127.0.0.1:", "topic": "settings",
		} {
			if got, err := os.ReadFile(filepath.Join(user, name)); len(got) == 0 || !strings.Contains(string(got), want) {
				t.Errorf("the file %s has %q (%v), want %q in it", name, got, err, want)
			}
		}
	})
}

func TestDevResumesFromItsDirectory(t *testing.T) {
	dir := t.TempDir()
	var first devAddresses
	for i := range 3 {
		c := start(t, "dev", "-o", "json", "--dir", dir)
		a := c.addresses(t)
		if i == 0 {
			first = a
		} else if fmt.Sprint(a) != fmt.Sprint(first) {
			t.Errorf("run %d listens on %+v, run 0 did on %+v", i, a, first)
		}
		appendAndRead(t, a.Client, i*10, 10)
		c.stop(t)
	}
	// A restart may add an observer, but must not change the number of voters.
	c := start(t, "dev", "-o", "json", "--dir", dir, "--observers", "2")
	if a := c.addresses(t); len(a.Client) != 5 {
		t.Errorf("addresses %+v, want five members", a)
	}
	c.stop(t)
	refused(t, `holds a quorum of 3 voters: use --voters 3`, "dev", "--dir", dir, "--voters", "1")
}

// refused runs a command that must fail with one line.
func refused(t *testing.T, says string, args ...string) {
	t.Helper()
	c := start(t, args...)
	go func() { _, _ = io.Copy(io.Discard, c.out) }()
	select {
	case code := <-c.done:
		if line := c.stderr.String(); code == 0 || strings.Count(line, "\n") != 1 || !strings.Contains(line, says) {
			t.Errorf("quorum %s: exit code %d, standard error %q; want one line with %q", strings.Join(args, " "), code, line, says)
		}
	case <-time.After(20 * time.Second):
		t.Fatalf("quorum %s goes on", strings.Join(args, " "))
	}
}

// A copy of the directory is a separate quorum, and a moved directory keeps working.
func TestDevWorksInACopiedOrMovedDirectory(t *testing.T) {
	root := t.TempDir()
	run := func(dir string, from, n int) {
		t.Helper()
		c := start(t, "dev", "-o", "json", "--voters", "1", "--observers", "0", "--dir", filepath.Join(root, dir))
		appendAndRead(t, c.addresses(t).Client, from, n)
		c.stop(t)
	}
	run("original", 0, 5)
	if err := os.CopyFS(filepath.Join(root, "copy"), os.DirFS(filepath.Join(root, "original"))); err != nil {
		t.Fatal(err)
	}
	before := contents(t, filepath.Join(root, "original"))
	run("copy", 5, 5)
	if after := contents(t, filepath.Join(root, "original")); !maps.Equal(before, after) {
		t.Error("the copy wrote to the original")
	}
	if err := os.Rename(filepath.Join(root, "original"), filepath.Join(root, "moved")); err != nil {
		t.Fatal(err)
	}
	run("moved", 5, 1)
	// The properties file for `quorum run` has the new path too.
	text, err := os.ReadFile(filepath.Join(root, "moved", "0.properties"))
	if want := "log.dirs=" + filepath.Join(root, "moved", "0") + "\n"; err != nil || !strings.Contains(string(text), want) {
		t.Errorf("%v: no %s in\n%s", err, want, text)
	}
}

func TestDevRefusesADirectoryInUse(t *testing.T) {
	dev := []string{"dev", "-o", "json", "--voters", "1", "--observers", "0", "--dir", t.TempDir()}
	c := start(t, dev...)
	c.addresses(t)
	refused(t, "is another quorum dev running", dev...)
	c.stop(t)
}

// A script writes as soon as it has read the addresses, and kafka-go fails if a member names no leader.
func TestDevPrintsItsAddressesOnceEveryMemberKnowsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, run := range []string{"first", "second"} {
			c := start(t, "dev", "-o", "json", "--dir", dir)
			asker := client.Client{Dial: memnet.For(t).Dial}
			for i, m := range asker.Look(t.Context(), c.addresses(t).Health) {
				if m == nil || m.Leader == nil {
					t.Errorf("%s run: member %d knows no leader", run, i)
				}
			}
			c.stop(t)
		}
	})
}

func TestDevWithoutAMajorityPrintsNoAddressesAndSaysWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := start(t, "dev", "-o", "json", "--dir", dir, "--observers", "0")
		c.addresses(t)
		c.stop(t)
		hide(t, dir, "1")
		hide(t, dir, "2")

		c = start(t, "dev", "-o", "json", "--dir", dir, "--observers", "0", "--voters", "1", "--log-level", "error")
		time.Sleep(11 * time.Second)
		c.cancel()
		out, _ := io.ReadAll(c.out)
		if code := <-c.done; code != 0 || len(out) > 0 || !strings.Contains(c.stderr.String(), "waiting for a leader; the status page is http://") {
			t.Errorf("exit code %d, output %q, standard error %q", code, out, c.stderr)
		}
	})
}

func TestDevHoldsItsPortsUntilTheMembersStart(t *testing.T) {
	dir := t.TempDir()
	for _, run := range []string{"first", "second"} {
		q, err := openDevQuorum(t.Context(), &Env{FS: vfs.OS, LookupEnv: os.LookupEnv, Listen: testport.Listen}, dir, devOptions{voters: 1, observers: 1})
		if err != nil {
			t.Fatal(err)
		}
		for _, listener := range devListeners {
			for _, address := range q.addresses(listener) {
				conn, err := net.Dial("tcp", address)
				if err != nil {
					t.Fatalf("%s run, listener %s: %v", run, listener, err)
				}
				conn.Close()
			}
		}
		q.release()
	}
}
