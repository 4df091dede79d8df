//go:build e2e

package pods

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// This file runs the client libraries of hack/interop, one process each, in the scenario "audit".
// hack/interop/audit_clients_test.go describes their input and output.

// notablePause is the length from which a pause is logged, between the errors of the libraries.
const notablePause = time.Second

var onlyLibraries = flag.String("libraries", "", "run only these client libraries, separated by commas")

type library struct {
	name       string
	command    []string
	copies     int  // multiplies its clients, if more than one. Some pauses hit only a few clients.
	needsGroup bool // it cannot read without one
	neverFails bool // it retries a write for longer than any pause, so a failed write fails the test
}

// shorterBackoffs change the one default to which docs/restarts.md attributes a library's pauses.
var shorterBackoffs = map[string]string{
	"franz-go": "MetadataMinAge=100ms",
	"sarama":   "Consumer.Retry.Backoff=100ms",
	"kafka-go": "Transport.MetadataTTL=500ms",
	"kafkajs":  "maxWaitTimeInMs=500",
}

// libraries returns every library with its default timeouts, Java also with those of a user's
// Secret, and some also with a shorter back-off.
func (c *clients) libraries(clientProperties string) ([]library, error) {
	timeouts := "CLIENT_SETTINGS="
	for line := range strings.Lines(clientProperties) {
		if key, _, _ := strings.Cut(line, "="); strings.HasSuffix(key, ".ms") {
			timeouts += strings.TrimSpace(line) + " "
		}
	}
	shortCache := filepath.Join(c.t.TempDir(), "java.security")
	if err := os.WriteFile(shortCache, []byte("networkaddress.cache.ttl=1\nnetworkaddress.cache.negative.ttl=1\n"), 0o600); err != nil {
		return nil, err
	}

	// A login costs a JVM much CPU time, so more copies would lengthen the pauses of all clients.
	java := func(name, settings string, copies int, options ...string) library {
		jvm := []string{"env", settings, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}
		return library{name: name, command: slices.Concat(jvm, options, []string{"Client", "classic"}), copies: copies, neverFails: true}
	}
	python := func(name, packages string) []string {
		return []string{"env", "PYTHONPATH=" + packages, os.Getenv("CLIENTS_PYTHON"), "hack/interop/clients/audit.py", name}
	}
	const goClients, nodeClients = "dist/demo/clients", "hack/interop/clients/audit.js"
	all := []library{
		java("Java", "CLIENT_SETTINGS=", 3),
		java("Java with client.properties", timeouts, 1),
		java("Java with client.properties and a JVM cache of 1 s", timeouts, 1, "-Djava.security.properties="+shortCache),
		{name: "librdkafka", command: python("librdkafka", ""), copies: 3, neverFails: true},
		{name: "franz-go", command: []string{goClients, "franz-go"}, copies: 3},
		{name: "sarama", command: []string{goClients, "sarama"}},
		{name: "kafka-go", command: []string{goClients, "kafka-go"}},
		{name: "kafkajs", command: []string{"node", nodeClients, "kafkajs"}, needsGroup: true},
		{name: "@platformatic/kafka", command: []string{os.Getenv("CURRENT_NODE"), nodeClients, "platformatic"}, needsGroup: true},
		{name: "aiokafka", command: python("aiokafka", "")},
		{name: "kafka-python 2", command: python("kafka-python", os.Getenv("KAFKA_PYTHON_2"))},
		{name: "kafka-python 3", command: python("kafka-python", "")},
	}

	for _, l := range all {
		if setting, has := shorterBackoffs[l.name]; has {
			l.name += " with " + setting
			l.command = slices.Concat([]string{"env", "CLIENT_SETTINGS=" + setting}, l.command)
			l.copies = 1
			all = append(all, l)
		}
	}
	return all, nil
}

func (c *clients) startLibraries(ctx context.Context) (string, error) {
	var secret corev1.Secret
	if err := c.Kube.Get(ctx, client.ObjectKey{Namespace: c.Namespace, Name: c.Name + "-user-app"}, &secret); err != nil {
		return "", err
	}
	dir := c.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ca.crt"), secret.Data["ca.crt"], 0o600); err != nil {
		return "", err
	}
	env := append(os.Environ(), "LOGIN_TLS=TLSv1.3", "LOGIN_CA="+filepath.Join(dir, "ca.crt"),
		"LOGIN_USER="+string(secret.Data["username"]), "LOGIN_PASSWORD="+string(secret.Data["password"]),
		"CLIENT_IDLE="+filepath.Join(dir, "never"), "CLIENT_PAUSE="+filepath.Join(dir, "never"))

	output, err := os.Create(filepath.Join("dist", strings.ReplaceAll(c.t.Name(), "/", "-")+".log"))
	if err != nil {
		return "", err
	}
	c.t.Cleanup(func() { _ = output.Close() })
	logger := log.New(output, "", log.Ltime|log.Lmicroseconds)

	all, err := c.libraries(string(secret.Data["client.properties"]))
	if err != nil {
		return "", err
	}
	if *onlyLibraries != "" {
		names := strings.Split(*onlyLibraries, ",")
		all = slices.DeleteFunc(all, func(l library) bool { return !slices.Contains(names, l.name) })
		if len(all) != len(names) {
			return "", fmt.Errorf("-libraries=%s: want names from libraries_test.go, each once", *onlyLibraries)
		}
	}

	for i, l := range all {
		if err := c.startLibrary(ctx, l, float64(i)/float64(len(all)), env, logger); err != nil {
			return "", fmt.Errorf("start %s: %w", l.name, err)
		}
	}
	return fmt.Sprintf("%d clients write and read; %s has their errors and pauses", len(c.streams), output.Name()), c.awaitLibraries(ctx, time.Time{})
}

// startLibrary starts a process with consumers, and with producers that write every 1, 8 and 60 s.
// An address may drop packets for only a second, so the producers of a kind are spread evenly over
// their interval. shift, a fraction of their distance, sets them apart from those of other libraries.
func (c *clients) startLibrary(ctx context.Context, l library, shift float64, env []string, logger *log.Logger) error {
	streams := map[string]*stream{}
	var input strings.Builder
	for _, kind := range []struct {
		name, role      string
		seconds, copies int
	}{
		{name: "producer", role: "write", seconds: 1, copies: 1},
		{name: "consumer", role: "read", copies: 1},
		{name: "producer every 8 s", role: "write", seconds: 8, copies: 2},
		{name: "producer every 60 s", role: "write", seconds: 60, copies: 3},
	} {
		var meters []gapMeter
		interval, copies := time.Duration(kind.seconds)*time.Second, kind.copies*max(l.copies, 1)
		for i := range copies {
			phase := time.Duration((float64(i) + shift) / float64(copies) * float64(interval)).Truncate(time.Millisecond)
			id := fmt.Sprint("client-", len(c.streams))
			streams[id] = &stream{library: l, kind: kind.name, interval: interval, phase: phase}
			c.streams = append(c.streams, streams[id])
			meters = append(meters, streams[id])

			group := ""
			if l.needsGroup {
				group = id
			}
			fmt.Fprintf(&input, "%s,%s,%s,,%d,%d\n", kind.role, id, group, kind.seconds, phase.Milliseconds())
		}
		c.addRow(l.name+": "+kind.name, meters...)
	}

	words := slices.Concat(l.command, []string{fmt.Sprintf("%s-bootstrap.%s.svc:9092", c.Name, c.Namespace), scenario.Topic, "audit"})
	command := exec.CommandContext(ctx, words[0], words[1:]...)
	command.Env = env
	// Linux shares the CPU between sessions, so other work in the test's session cannot starve this one.
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	stdin, err := command.StdinPipe() // the process exits when it is closed
	if err != nil {
		return err
	}
	stdout, err := command.StdoutPipe()
	if err != nil {
		return err
	}
	stderr, err := command.StderrPipe() // in a shared pipe, a library's log can land inside a reported key
	if err != nil {
		return err
	}
	if err := command.Start(); err != nil {
		return err
	}

	read := func(pipe io.Reader) {
		lines := bufio.NewReader(pipe)
		for line, err := lines.ReadString('\n'); err == nil; line, err = lines.ReadString('\n') {
			id, event, _ := strings.Cut(strings.TrimSpace(line), " ")
			if s := streams[id]; s == nil {
				logger.Printf("%s: %.400s", l.name, line)
			} else if remark := s.add(time.Now(), event); remark != "" {
				logger.Printf("%s (%s): %.400s", s, id, remark)
			}
		}
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		var readers sync.WaitGroup
		readers.Go(func() { read(stdout) })
		readers.Go(func() { read(stderr) })
		readers.Wait() // command.Wait closes the pipes
		logger.Printf("%s has exited: %v", l.name, command.Wait())
	})
	c.t.Cleanup(reading.Wait)
	_, err = stdin.Write([]byte(input.String()))
	return err
}

// awaitLibraries waits until every client has written or read a record after since, and has ended its
// current pause.
func (c *clients) awaitLibraries(ctx context.Context, since time.Time) error {
	began := time.Now()
	return c.Wait(ctx, 6*time.Minute, func(context.Context) (string, error) { // most refresh their metadata after five
		for _, s := range c.streams {
			if last := s.progress().last; last.Before(since) || s.dueAfter(last).Before(began) {
				return fmt.Sprint(s, " to continue"), nil
			}
		}
		return "", nil
	})
}

// consumersReturnAfter is the minute in which a restarted member gets no Kafka consumers, plus the
// time that the others need to send them there.
const consumersReturnAfter = 70 * time.Second

// awaitConsumersReturn waits until the libraries' consumers have been sent to the restarted members.
func (c *clients) awaitConsumersReturn(ctx context.Context) error {
	if len(c.streams) == 0 {
		return nil
	}

	return c.Wait(ctx, 2*consumersReturnAfter, func(ctx context.Context) (string, error) {
		pods, err := c.Members(ctx)
		for name, pod := range pods {
			for _, container := range pod.Status.ContainerStatuses {
				if running := container.State.Running; running == nil || time.Since(running.StartedAt.Time) < consumersReturnAfter {
					return name + " to take consumers again", nil
				}
			}
		}
		return "", err
	})
}

// checkLibraries compares the log with what the libraries have reported.
func (c *clients) checkLibraries(ctx context.Context) (string, error) {
	var reports []progress
	for _, s := range c.streams {
		reports = append(reports, s.progress())
	}
	if err := c.put(ctx, endOfStream, "good"); err != nil {
		return "", err
	}
	var stored []string
	err := c.withClient(ctx, func(ctx context.Context, reader *kgo.Client) error {
		for !slices.Contains(stored, endOfStream) {
			fetches := reader.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			fetches.EachRecord(func(r *kgo.Record) { stored = append(stored, string(r.Key)) })
		}
		return nil
	}, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{scenario.Topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return "", err
	}

	writes := 0
	for i, s := range c.streams {
		if s.writes() {
			writes += len(reports[i].keys)
		}
		if n := len(reports[i].failures); n > 0 {
			c.Printf("     %s has reported %d errors, first: %.200s", s, n, reports[i].failures[0])
		}
		err = errors.Join(err, s.check(reports[i], stored))
	}
	return fmt.Sprintf("the log has all %d successful writes, and no consumer has skipped a record", writes), err
}

// stream is one producer or consumer. A consumer's pause is the time between two records. A producer's
// is the time from when a write was due until the next successful one.
type stream struct {
	gaps     // its mutex also guards reported
	library  library
	kind     string
	interval time.Duration // between a producer's writes; 0 for a consumer
	phase    time.Duration // of its writes within the interval
	reported progress
}

type progress struct {
	keys     []string // of the successful writes, or of the records read
	last     time.Time
	failures []string
}

func (s *stream) String() string { return s.library.name + ": " + s.kind }

func (s *stream) writes() bool { return s.interval > 0 }

// dueAfter returns when the pause begins that follows a write or a record.
func (s *stream) dueAfter(last time.Time) time.Time {
	if !s.writes() {
		return last
	}
	return last.Add(-s.phase).Truncate(s.interval).Add(s.interval + s.phase)
}

func (s *stream) progress() progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reported
}

// add records an event of the client, and returns what is worth logging about it.
func (s *stream) add(now time.Time, event string) (remark string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, words := &s.reported, strings.Fields(event)
	if len(words) < 2 || (words[0] != "wrote" && words[0] != "record") {
		p.failures = append(p.failures, event)
		return event
	}

	due := s.dueAfter(p.last)
	p.keys = append(p.keys, words[1])
	p.last = now
	if len(p.keys) == 1 {
		return ""
	}

	pause := now.Sub(due)
	s.longest = max(s.longest, pause)
	if pause < notablePause {
		return ""
	}
	return fmt.Sprintf("paused for %.2f s", pause.Seconds())
}

// check requires that the log has a producer's writes, and that a consumer got its records in order.
// Only a group may get a record again, because it resumes at its last commit.
func (s *stream) check(p progress, stored []string) error {
	inLog := map[string]bool{}
	for _, key := range stored {
		inLog[key] = true
	}
	if i := slices.IndexFunc(p.keys, func(key string) bool { return !inLog[key] }); i >= 0 {
		return fmt.Errorf("%s has reported the key %s, which the log lacks", s, p.keys[i])
	}
	if s.writes() {
		if s.library.neverFails && len(p.failures) > 0 {
			return fmt.Errorf("%s has failed a write: %s", s, p.failures[0])
		}
		return nil
	}

	received := map[string]bool{}
	for _, key := range p.keys {
		switch {
		case key == stored[0]:
			received[key] = true
			stored = stored[1:]
		case !received[key] || !s.library.needsGroup:
			return fmt.Errorf("%s got the key %s in place of %s", s, key, stored[0])
		}
	}
	return nil
}
