package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/netlab"
)

type options struct {
	scenarios, systems  string
	rounds              int
	duration            time.Duration
	deadline, stopAfter time.Duration
	tableKeys           int
	quorums, properties []string
	etcd, nats, fleet   string
	kafka, consul       string
	kafkaPlateau        time.Duration
	readersMax          int
	hashicorpBatch      int
	congestion          string
	dir, out            string
	appendOut           bool
	verbose             bool
}

func main() {
	var err error
	if len(os.Args) == 3 && os.Args[1] == memberCommand {
		err = runMember(context.Background(), os.Args[2])
	} else {
		err = run(parseFlags())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func parseFlags() *options {
	o := &options{}
	addTo := func(list *[]string) func(string) error {
		return func(s string) error { *list = append(*list, s); return nil }
	}
	flag.StringVar(&o.scenarios, "scenarios", "writers", "scenarios to measure, separated by commas: "+scenarioNames())
	flag.StringVar(&o.systems, "systems", "floor,hashicorp,ours", "systems to measure: floor, hashicorp, etcd, nats, consul, kafka, kafka-flush, ours (with franz-go) or tables")
	flag.IntVar(&o.rounds, "rounds", 3, "how often each figure is measured")
	flag.DurationVar(&o.duration, "duration", 3*time.Second, "how long a load is measured, after a fifth of that to warm up")
	flag.DurationVar(&o.deadline, "deadline", 0, "how long one system may take for one scenario (default: enough for each scenario)")
	flag.DurationVar(&o.stopAfter, "stop-after", 0, "end the whole run after this time; 0: no limit")
	flag.IntVar(&o.tableKeys, "table-keys", 100_000, "number of keys that table=load and table=rest write and load")
	flag.Func("quorum", "`[NAME=]PATH` of a quorum binary; several take turns (default: quorum beside this program)", addTo(&o.quorums))
	flag.Func("set", "`[NAME:]KEY=VALUE`: one more property of our members, or of those of one binary; may be repeated", addTo(&o.properties))
	flag.StringVar(&o.etcd, "etcd", beside("bench-etcd"), "etcd's server")
	flag.StringVar(&o.nats, "nats", beside("bench-nats"), "the server of NATS")
	flag.StringVar(&o.consul, "consul", beside("bench-consul"), "Consul 1.14 or later")
	flag.StringVar(&o.kafka, "kafka", "", "the directory with Apache Kafka's jars, which hack/bench/kafka-jars prints")
	flag.DurationVar(&o.kafkaPlateau, "kafka-plateau", 30*time.Second, "Kafka warms up until its rate has not risen for this long")
	flag.StringVar(&o.fleet, "fleet", beside("bench-fleet"), "the clients of the families start and restart")
	flag.IntVar(&o.readersMax, "readers-max", 0, "at most so many readers in the families start and restart; 0: no limit")
	flag.IntVar(&o.hashicorpBatch, "hashicorp-batch", 64, "MaxAppendEntries of hashicorp/raft, up to 1024")
	flag.StringVar(&o.congestion, "congestion", "", "TCP congestion control of the voters in the family link, such as cubic (default: the machine's)")
	flag.StringVar(&o.dir, "dir", "/var/tmp", "a directory on the disk that the members write to")
	flag.StringVar(&o.out, "out", "", "file for the lines that benchstat reads (default: standard output)")
	flag.BoolVar(&o.appendOut, "append", false, "keep what the file of -out already has")
	flag.BoolVar(&o.verbose, "v", false, "show the processes and addresses of the voters")
	flag.Parse()
	if len(o.quorums) == 0 {
		o.quorums = []string{beside("quorum")}
	}
	return o
}

func beside(program string) string {
	self, _ := os.Executable() // if that is not known, PATH is searched
	return filepath.Join(filepath.Dir(self), program)
}

func run(o *options) error {
	if flag.NArg() > 0 || min(o.rounds, o.tableKeys) < 1 || min(o.duration, o.kafkaPlateau) <= 0 || o.readersMax < 0 {
		return errors.New("want only flags, and rounds, durations and sizes above 0: see -help")
	}
	chosen, err := chooseScenarios(o.scenarios)
	if err != nil {
		return err
	}
	entrants, err := chooseEntrants(o)
	if err != nil {
		return err
	}
	turns := schedule(o.rounds, chosen, entrants)
	if len(turns) == 0 {
		return fmt.Errorf("none of the systems %s takes part in %s", o.systems, o.scenarios)
	}
	if ran, err := enterNetlab(chosen); ran || err != nil {
		return err
	}
	lines := os.Stdout
	if o.out != "" {
		if lines, err = openOut(o); err != nil {
			return err
		}
		defer lines.Close()
	}
	// Collect garbage rarely, so that the clients do not distort the members' latency.
	debug.SetGCPercent(800)
	debug.SetMemoryLimit(2 << 30)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if o.stopAfter > 0 {
		ctx, stop = context.WithTimeoutCause(ctx, o.stopAfter, errors.New("the time of -stop-after is over"))
		defer stop()
	}

	var failures []error
	taken, began := 0, now()
	report := func(t turn, measured figures, err error) {
		if ctx.Err() != nil {
			return
		}
		taken++
		fmt.Fprintf(os.Stderr, "[%d/%d] %-25s %-11s %4.1f s  ", taken, len(turns), t.scenario.name, t.entrant.name, (now() - began).Seconds())
		began = now()

		switch {
		case errors.Is(err, errNoCgroup) || errors.Is(err, netlab.ErrUnavailable):
			fmt.Fprintln(os.Stderr, "skipped:", err)
		case err != nil:
			fmt.Fprintln(os.Stderr, "FAILED:", err)
			fmt.Fprintln(lines, failureLine(t.scenario.name, t.entrant.name, err))
			failures = append(failures, fmt.Errorf("%s of %s: %w", t.scenario.name, t.entrant.name, err))
		default:
			fmt.Fprintln(os.Stderr, "done")
			fmt.Fprintln(lines, benchmarkLine(t.scenario.name, t.entrant.name, measured))
		}
	}
	for taken < len(turns) && ctx.Err() == nil {
		takeOnOneCluster(ctx, o, turns[taken:], report)
	}
	if taken < len(turns) {
		failures = append(failures, context.Cause(ctx))
	}

	if inMemory(o.dir) {
		fmt.Fprintf(os.Stdout, "%s is in memory, so fsync did nothing: give -dir a directory on a disk.\n", o.dir)
	}
	return errors.Join(failures...)
}

func openOut(o *options) (*os.File, error) {
	if o.appendOut {
		return os.OpenFile(o.out, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	}
	return os.Create(o.out)
}

// kind is a value of -systems.
type kind string

const (
	floorKind      kind = "floor"
	hashicorpKind  kind = "hashicorp"
	etcdKind       kind = "etcd"
	natsKind       kind = "nats"
	consulKind     kind = "consul"
	kafkaKind      kind = "kafka"
	kafkaFlushKind kind = "kafka-flush"
	oursKind       kind = "ours"
	tablesKind     kind = "tables"
)

// entrant is a system under its name in the results.
type entrant struct {
	name   string
	kind   kind
	system system
}

func (e entrant) isKafka() bool { return e.kind == kafkaKind || e.kind == kafkaFlushKind }

// optional has the systems that take long to compile. Each is added by the build tag of its name.
var optional = map[kind]func(*options) system{}

func chooseEntrants(o *options) ([]entrant, error) {
	var all []entrant
	for word := range strings.SplitSeq(o.systems, ",") {
		switch k := kind(word); k {
		case floorKind:
			all = append(all, entrant{word, k, floor{}})
		case hashicorpKind:
			all = append(all, entrant{word, k, hashicorp{batch: o.hashicorpBatch}})
		case etcdKind, natsKind:
			if optional[k] == nil {
				return nil, fmt.Errorf("this program was built without %s: want -tags=%[1]s, as in make bench-programs", k)
			}
			all = append(all, entrant{word, k, optional[k](o)})
		case consulKind:
			all = append(all, entrant{name: word, kind: k, system: consul{program: o.consul}})
		case kafkaKind, kafkaFlushKind:
			kafka, err := newApacheKafka(o.kafka, k == kafkaFlushKind)
			if err != nil {
				return nil, err
			}
			all = append(all, entrant{name: word, kind: k, system: kafka})
		case oursKind, tablesKind:
			ours, err := ourEntrants(k, o.quorums, o.properties)
			if err != nil {
				return nil, err
			}
			all = append(all, ours...)
		default:
			return nil, fmt.Errorf("-systems %q: want floor, hashicorp, etcd, nats, consul, kafka, kafka-flush, ours or tables", word)
		}
	}
	for i, e := range all {
		if slices.ContainsFunc(all[:i], func(other entrant) bool { return other.name == e.name }) {
			return nil, fmt.Errorf("two systems are called %s: want each once, and a name for each -quorum", e.name)
		}
	}
	return all, nil
}

// ourEntrants makes one entrant of each binary.
func ourEntrants(k kind, binaries, properties []string) ([]entrant, error) {
	var common []string
	own := map[string][]string{}
	for _, p := range properties {
		if name, rest, found := strings.Cut(p, ":"); found && !strings.Contains(name, "=") {
			own[name] = append(own[name], rest)
		} else {
			common = append(common, p)
		}
	}
	var all []entrant
	for _, binary := range binaries {
		name, path := splitBinary(binary)
		q := quorum{program: path, properties: slices.Concat(common, own[name]), tables: k == tablesKind}
		delete(own, name)
		if k != oursKind {
			name += "-" + string(k)
		}
		all = append(all, entrant{name, k, q})
	}
	for name := range own {
		return nil, fmt.Errorf("-set %s:…: no -quorum has that name", name)
	}
	return all, nil
}

// splitBinary splits a value of -quorum.
func splitBinary(binary string) (name, path string) {
	if name, path, named := strings.Cut(binary, "="); named {
		return name, path
	}
	return "ours", binary
}
