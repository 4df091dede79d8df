//go:build e2e

package pods

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// uncachedDNS is the server of hack/localkube that never caches.
const uncachedDNS = "127.0.0.1"

// clients are the readers and writers whose pauses a test reports. They run until the test ends.
type clients struct {
	*suite
	fleet     *fleet
	uncached  *scenario.Run // has a second load, which meets the same disruptions without a DNS cache
	streams   []*stream
	rows      []*pauseRow
	stepNames []string
}

// pauseRow has the longest pause of one client in each step.
type pauseRow struct {
	name   string
	gaps   gapMeter
	pauses []string
}

type gapMeter interface {
	Mark()
	LongestGap() time.Duration
}

func newClients(s *suite) *clients {
	return &clients{suite: s, rows: []*pauseRow{{name: "franz-go producer", gaps: s.Load}}}
}

func (c *clients) startTables(ctx context.Context) (string, error) {
	f, stop, err := c.startFleet(ctx)
	if err != nil {
		return "", err
	}
	c.fleet = f
	c.t.Cleanup(stop)
	if err := c.awaitFleet(ctx, f, "before"); err != nil {
		return "", err
	}
	silence := new(gaps)
	c.rows = append(c.rows, &pauseRow{name: "Tables, without contact", gaps: silence})
	c.t.Cleanup(every(100*time.Millisecond, func() {
		for i := range f.tables {
			silence.note(time.Since(f.tables[i].Load().Status().LastContact))
		}
	}))
	return "all are current", nil
}

func (c *clients) startKafkaClients(ctx context.Context) (string, error) {
	file := filepath.Join(c.t.TempDir(), "java.security") // as docs/platforms.md says
	if err := os.WriteFile(file, []byte("networkaddress.cache.ttl=1\nnetworkaddress.cache.negative.ttl=1\n"), 0o600); err != nil {
		return "", err
	}
	shortCache := "-Djava.security.properties=" + file
	err := errors.Join(
		c.startUncachedLoad(ctx),
		c.startConsumer(ctx),
		c.startJava(ctx, &stream{name: "Java producer"}),
		c.startJava(ctx, &stream{name: "Java producer, JVM cache of 1 s"}, shortCache),
		c.startJava(ctx, &stream{name: "Java consumer", consumes: true}),
		c.startJava(ctx, &stream{name: "Java consumer, JVM cache of 1 s", consumes: true}, shortCache),
	)
	if err != nil {
		return "", err
	}
	return "franz-go and Java write and read", c.awaitProgress(ctx)
}

func (c *clients) startUncachedLoad(ctx context.Context) error {
	c.uncached = c.InNamespace(c.Namespace)
	c.uncached.Name = c.Name
	c.uncached.DNS = uncachedDNS
	c.uncached.Load.Pause = c.Load.Pause
	c.uncached.Load.Prefix = "uncached/"
	c.t.Cleanup(c.uncached.Close)
	c.rows = append(c.rows, &pauseRow{name: "franz-go producer, no DNS cache", gaps: c.uncached.Load})
	login, err := c.uncached.Login(ctx)
	if err != nil {
		return err
	}
	return c.uncached.StartLoad(ctx, login)
}

func (c *clients) startConsumer(ctx context.Context) error {
	login, err := c.Login(ctx)
	if err != nil {
		return err
	}
	consumer, err := scenario.KafkaClient(login, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{scenario.Topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return err
	}
	out := &stream{name: "franz-go consumer", consumes: true}
	c.follow(out, func() {
		defer consumer.Close()
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { out.add(recordLine(r.Offset)) })
		}
	})
	return nil
}

// startJava runs hack/interop's Java client with the timeouts of docs/clients.md. As a producer, it waits 200 ms after each write.
func (c *clients) startJava(ctx context.Context, out *stream, properties ...string) error {
	var secret corev1.Secret
	if err := c.Kube.Get(ctx, client.ObjectKey{Namespace: c.Namespace, Name: c.Name + "-user-app"}, &secret); err != nil {
		return err
	}
	ca := filepath.Join(c.t.TempDir(), "ca.crt")
	if err := os.WriteFile(ca, secret.Data["ca.crt"], 0o600); err != nil {
		return err
	}
	role := "write"
	if out.consumes {
		role = "read"
	}
	command := exec.CommandContext(ctx, "java", slices.Concat(properties, []string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"Client", "classic", fmt.Sprintf("%s-bootstrap.%s.svc:9092", c.Name, c.Namespace), scenario.Topic, role,
	})...)
	command.Env = append(os.Environ(), "LOGIN_TLS=TLSv1.3", "LOGIN_CA="+ca,
		"LOGIN_USER="+string(secret.Data["username"]), "LOGIN_PASSWORD="+string(secret.Data["password"]),
		"CLIENT_SETTINGS=request.timeout.ms=2000 socket.connection.setup.timeout.ms=1000 auto.offset.reset=earliest")
	command.Stderr = os.Stderr
	stdout, err := command.StdoutPipe()
	if err != nil {
		return err
	}
	if err := command.Start(); err != nil {
		return err
	}
	c.follow(out, func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			out.add(lines.Text())
		}
		_ = command.Wait() // the end of the test kills it, and awaitProgress notices an earlier exit
	})
	return nil
}

// follow runs a function that fills a stream until the test ends.
func (c *clients) follow(out *stream, fill func()) {
	c.streams = append(c.streams, out)
	c.rows = append(c.rows, &pauseRow{name: out.name, gaps: out})
	var running sync.WaitGroup
	running.Go(fill)
	c.t.Cleanup(running.Wait)
}

// awaitProgress waits until every Kafka client has written or read another record, which ends its current pause.
func (c *clients) awaitProgress(ctx context.Context) error {
	for _, out := range c.streams {
		before := len(out.all())
		err := c.Wait(ctx, 2*time.Minute, func(context.Context) (string, error) {
			if len(out.all()) == before {
				return "the " + out.name + " to continue", nil
			}
			return "", nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// measure runs a step, and records the clients' pauses until the DNS cache has forgotten the replaced Pods.
func (c *clients) measure(name string, do func(context.Context) (string, error)) {
	c.t.Helper()
	c.step(name, func(ctx context.Context) (string, error) {
		for _, row := range c.rows {
			row.gaps.Mark()
		}
		result, err := do(ctx)
		if err != nil {
			return "", err
		}
		return result, errors.Join(c.awaitOpenPDBs(ctx), c.awaitProgress(ctx), c.awaitFleet(ctx, c.fleet, name))
	})
	c.stepNames = append(c.stepNames, name)
	for _, row := range c.rows {
		pause := fmt.Sprintf("%.2f s", row.gaps.LongestGap().Seconds())
		row.pauses = append(row.pauses, pause)
		c.Printf("     %s: %s", row.name, pause)
	}
}

func (c *clients) report() {
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\nLONGEST PAUSE\t%s\n", strings.ToUpper(strings.Join(c.stepNames, "\t")))
	for _, row := range c.rows {
		fmt.Fprintf(w, "%s\t%s\n", row.name, strings.Join(row.pauses, "\t"))
	}
	if err := w.Flush(); err != nil {
		c.t.Error(err)
	}
}

// checkRecords requires that no producer has failed, and that every consumer got each record of the finished load once.
func (c *clients) checkRecords(ctx context.Context) (string, error) {
	if _, err := c.uncached.ReadBack(ctx); err != nil {
		return "", err
	}
	if v := c.uncached.Verdict; !v.Good() {
		return "", fmt.Errorf("the producer without a DNS cache: %s", v)
	}
	acknowledged := slices.Concat(c.Load.Offsets()...)
	for _, out := range c.streams {
		if err := c.Wait(ctx, time.Minute, func(context.Context) (string, error) { return "", out.check(acknowledged) }); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("no write failed, and each consumer got the %d records once", len(acknowledged)), nil
}

// gaps keeps the longest of the durations since Mark.
type gaps struct {
	mu      sync.Mutex
	longest time.Duration
}

func (g *gaps) Mark() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest = 0
}

func (g *gaps) LongestGap() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.longest
}

func (g *gaps) note(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest = max(g.longest, d)
}

// stream is the output of a Kafka client: a recordLine for each record that it reads, or the result of each write.
type stream struct {
	gaps
	name     string
	consumes bool
	lines    []string
	last     time.Time
}

func recordLine(offset int64) string { return fmt.Sprint("record ", offset) }

func (s *stream) add(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest = max(s.longest, time.Since(s.last))
	s.last = time.Now()
	s.lines = append(s.lines, line)
}

func (s *stream) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lines
}

func (s *stream) check(acknowledged []int64) error {
	seen := map[string]int{}
	for _, line := range s.all() {
		seen[line]++
	}
	if !s.consumes {
		if len(seen) != 1 || seen["ok"] == 0 {
			return fmt.Errorf("%w: the writes of the %s ended as %v", scenario.ErrViolated, s.name, seen)
		}
		return nil
	}
	for _, offset := range acknowledged {
		if n := seen[recordLine(offset)]; n != 1 {
			return fmt.Errorf("the %s got offset %d %d times, want once", s.name, offset, n)
		}
	}
	return nil
}
