package main

import (
	"fmt"
	"slices"
)

// column is a system of the benchmark. Systems without one, such as earlier releases, appear nowhere.
type column struct {
	system, title string
	client        string // ours; empty for a peer
}

func ours(system, client string) column {
	return column{system: system, title: "quorum, " + client, client: client}
}

var (
	// The system "ours" has the client that its scenario chooses.
	withTables    = ours("ours", "Tables")
	withFranzGo   = ours("ours", "franz-go")
	withConsumers = ours("ours", "Kafka consumers")
	tablesSystem  = ours("ours-tables", "Tables")

	etcd       = column{system: "etcd", title: "etcd"}
	nats       = column{system: "nats", title: "NATS"}
	hashicorp  = column{system: "hashicorp", title: "hashicorp/raft"}
	kafka      = column{system: "kafka", title: "Kafka"}
	kafkaFlush = column{system: "kafka-flush", title: "Kafka, flushing"}
	// floor does the least that any replicated log must do, so it is a limit and not a peer.
	floor = column{system: "floor", title: "This machine's limit"}

	writerColumns = []column{withFranzGo, kafka, kafkaFlush, etcd, nats, hashicorp, floor}
	fanoutColumns = []column{tablesSystem, withConsumers, etcd, nats}
	gapColumns    = []column{tablesSystem, withFranzGo, kafka, kafkaFlush, etcd, nats}
	tableColumns  = []column{withTables, etcd}
)

// row is one figure of one scenario. Its label must be clear without its table, because the summaries repeat it.
type row struct {
	label, scenario, unit string
	columns               []column
	thousands             bool // the label has s instead of ms, ms instead of µs, or one reader instead of 1,000
	higherIsBetter        bool
}

func figure(columns []column, scenario, unit, label string) row {
	return row{label: label, scenario: scenario, unit: unit, columns: columns}
}

func (r row) inThousands() row {
	r.thousands = true
	return r
}

func (r row) asRate() row {
	r.higherIsBetter = true
	return r
}

// The units of the family gap: the longest time without an acknowledgement after the event, and
// before it.
const (
	pauseUnit = "gap-ms"
	quietUnit = "quiet-gap-ms"
)

// readerCounts are the points of a curve. All get ten writes a second, whereas 5,000 readers get one.
var readerCounts = []int{10, 100, 1000}

// series is one figure of the family fanout, by the number of readers.
type series func(readers int) row

func byReaders(unit, label string) series {
	return func(readers int) row {
		return figure(fanoutColumns, fmt.Sprint("fanout=", readers), unit, fmt.Sprintf(label, number(float64(readers))))
	}
}

func (s series) inThousands() series {
	return func(readers int) row { return s(readers).inThousands() }
}

func (s series) rows() []row {
	var all []row
	for _, n := range readerCounts {
		all = append(all, s(n))
	}
	return all
}

var (
	delivery     = byReaders("delivery-all-ms", "Time until all of %s readers have a write, ms")
	readersWrite = byReaders("p99-ms", "Write latency beside %s readers, p99, ms")
	leaderCPU    = byReaders("leader-us/value", "Leader's CPU per write with %s readers, ms").inThousands()
	membersCPU   = byReaders("cpu-us/value", "All members' CPU per write with %s readers, ms").inThousands()
	idleMembers  = byReaders("idle-members-millicores", "All members' CPU with %s idle readers, millicores")
	idleClients  = byReaders("idle-clients-millicores", "All clients' CPU with %s idle readers, millicores")
	leaderMemory = byReaders("leader-MiB", "Leader's memory with %s readers, MiB")
	observerRAM  = byReaders("observer-MiB", "An observer's memory with %s readers, MiB")

	latency    = figure(writerColumns, "writers=1", "p50-ms", "Write latency with one writer, median, ms")
	throughput = figure(writerColumns, "writers=256", "values/s", "Writes per second with 256 writers").asRate()
	putRate    = figure(tableColumns, "puts=256", "values/s", "Writes per second with 256 writers in one client").asRate()
	afterPause = figure(tableColumns, "rare=pause", "p50-ms", "Write latency after a pause of 45 s, median, ms")
	command    = figure(tableColumns, "rare=command", "p50-ms", "A command that writes one key over a link of 40 ms, median, ms")
	deletion   = figure(tableColumns, "rare=command", "delete-p50-ms", "The slowest command, which reads and deletes one key, over a link of 40 ms, median, ms")
	start      = figure(tableColumns, "start=1000", "first-ms", "Time until 1,000 new readers are current, s").inThousands()

	stopped = figure(gapColumns, "gap=stop", pauseUnit, "Write pause when the leader stops gracefully, ms")
	killed  = figure(gapColumns, "gap=kill", pauseUnit, "Write pause when the leader's process crashes, ms")
	dropped = figure(gapColumns, "gap=dropped", pauseUnit, "Write pause when the leader's machine dies, ms")
	frozen  = figure(gapColumns, "gap=silent", pauseUnit, "Write pause when the leader's process hangs, ms")
	rolled  = figure(gapColumns, "gap=rolling", pauseUnit, "Write pause in a rolling restart, ms")

	staleness = inUpdates("roll-stale-ms", "Staleness in a rolling update under %s, s", true)
)

// These scenarios have 1,000 readers too.
const (
	slowWrites = "fanout=1000-slow"
	atLeader   = "fanout=1000-leader"
	burst      = "fanout=1000-burst"
	withPings  = "fanout=1000-ping"
)

// readerCPU divides the CPU time of the clients among their 1,000 readers.
func readerCPU(scenario, writes string) row {
	return figure(fanoutColumns, scenario, "client-us/value", "One reader's CPU per write, among 1,000 "+writes+", µs").inThousands()
}

// byPlacement returns one figure with the consumers at the observers, and at the leader.
func byPlacement(unit, label string, thousands bool) []row {
	of := func(scenario, place string) row {
		return row{label: fmt.Sprintf(label, place), scenario: scenario, unit: unit, columns: []column{withConsumers}, thousands: thousands}
	}
	return []row{of(slowWrites, "the observers"), of(atLeader, "the leader")}
}

// inUpdates returns one figure of the family restart, for each fleet.
func inUpdates(unit, label string, thousands bool) []row {
	of := func(scenario, fleet string) row {
		return row{label: fmt.Sprintf(label, fleet), scenario: scenario, unit: unit, columns: tableColumns, thousands: thousands}
	}
	return []row{
		of("restart=1000", "1,000 readers"),
		of("restart=5000", "5,000 readers"),
		of("restart=100m", "500 readers, with voters at 100m of CPU"),
	}
}

func arrival(scenario, label string) row {
	return figure(tableColumns, scenario, "arrival-ms", label+", s").inThousands()
}

// table is a block of docs/benchmarks.md or of hack/bench/results/README.md. All its rows have the
// same columns.
type table struct {
	name string
	rows []row
}

var tables = []table{
	{name: "writes", rows: []row{
		latency,
		figure(writerColumns, "writers=1", "p99-ms", "Write latency with one writer, p99, ms"),
		figure(writerColumns, "writers=1", "cpu-us/value", "All members' CPU per write with one writer, µs"),
		throughput,
		figure(writerColumns, "writers=256", "p99-ms", "Write latency with 256 writers, p99, ms"),
		figure(writerColumns, "writers=256", "leader-MiB", "Leader's memory with 256 writers, MiB"),
	}},
	{name: "puts", rows: []row{
		figure(tableColumns, "puts=1", "p50-ms", "Write latency with one writer in one client, median, ms"),
		afterPause,
		figure(tableColumns, "rare=pause", "append-p50-ms", "Write latency after a pause of 45 s, with `Log.Append` instead of a Table, median, ms"),
		command,
		deletion,
		putRate,
		figure(tableColumns, "puts=256-in8", "values/s", "Writes per second with 256 writers in eight clients").asRate(),
		figure(tableColumns, "puts=256-in8-watch", "values/s", "Writes per second with 256 writers in eight clients that all follow all keys").asRate(),
		figure(tableColumns, "puts=256-in8-watch", "cpu-us/value", "All members' CPU per write with eight clients that all follow all keys, µs"),
	}},
	{name: "batches", rows: []row{
		figure(writerColumns, "writers=16x64", "values/s", "Values per second with 16 writers and batches of 64").asRate(),
	}},
	{name: "keys", rows: []row{
		figure(tableColumns, "table=get16", "ops/s", "Linearizable gets per second with 16 clients").asRate(),
		figure(tableColumns, "table=cas16", "ops/s", "Compare-and-sets per second with 16 clients on 16 keys").asRate(),
		figure(tableColumns, "table=cas16-watch", "ops/s", "Compare-and-sets per second with 16 clients that all follow all keys").asRate(),
		figure(tableColumns, "table=cas16-own", "ops/s", "Compare-and-sets per second with 16 clients that each follow only their key").asRate(),
		figure(tableColumns, "table=cas1-beside100", "ops/s", "Compare-and-sets per second with one client beside 100 consumers").asRate(),
	}},
	{name: "readers", rows: slices.Concat(delivery.rows(), leaderCPU.rows(), []row{readersWrite(1000)})},
	{name: "cost", rows: slices.Concat(membersCPU.rows(), []row{
		readerCPU("fanout=1000", "at ten writes a second"),
		idleMembers(1000), idleClients(1000),
		figure(fanoutColumns, withPings, "idle-members-millicores", "All members' CPU with 1,000 idle readers that hear from them each second, millicores"),
		figure(fanoutColumns, withPings, "idle-clients-millicores", "All clients' CPU with 1,000 idle readers that hear from their member each second, millicores"),
		leaderMemory(10), leaderMemory(1000), observerRAM(1000),
	})},
	{name: "large-fleet", rows: []row{
		delivery(5000), leaderCPU(5000), membersCPU(5000), leaderMemory(5000), observerRAM(5000),
	}},
	{name: "other-rates", rows: []row{
		figure(fanoutColumns, slowWrites, "delivery-all-ms", "Time until all of 1,000 readers have a write, at three writes a second, ms"),
		readerCPU(slowWrites, "at three writes a second"),
		figure(fanoutColumns, burst, "burst-all-ms", "Time until all of 1,000 readers have a burst of 100 writes, ms"),
		figure(fanoutColumns, burst, "cpu-us/value", "All members' CPU per write with 1,000 readers, in a burst, ms").inThousands(),
		readerCPU(burst, "in a burst"),
	}},
	{name: "at-leader", rows: slices.Concat(
		byPlacement("p50-ms", "Write latency with 1,000 consumers at %s, median, ms", false),
		byPlacement("p99-ms", "Write latency with 1,000 consumers at %s, p99, ms", false),
		byPlacement("leader-us/value", "Leader's CPU per write with 1,000 consumers at %s, ms", true),
	)},
	{name: "links", rows: []row{
		arrival("link=near100", "100 KiB to 100 readers that are 10 ms away"),
		arrival("link=far150", "100 KiB to 150 readers that are 40 ms away"),
		arrival("link=slow80", "500 KiB to 80 readers that each receive 5 Mbit/s"),
		arrival("link=tables30", "1.5 MiB to 30 readers, from voters with 20 Mbit/s"),
		figure(tableColumns, "link=tables30", "small-p99-ms", "Latency of small writes while those 30 readers download, p99, ms"),
		arrival("link=tables300", "1.5 MiB to 300 readers, from voters with 100 Mbit/s"),
		figure(tableColumns, "link=tables300", "small-p99-ms", "Latency of small writes while those 300 readers download, p99, ms"),
		arrival("link=observers10", "768 KiB to 10 observers, from voters with 20 Mbit/s"),
	}},
	{name: "start", rows: []row{
		start,
		figure(tableColumns, "start=100m", "first-ms", "Time until 500 new readers are current, with voters at 100m of CPU, s").inThousands(),
		figure(tableColumns, "shared=rewrites", "rewritten-ms", "50 readers load 1 MB that was rewritten 19 times, ms"),
		figure(tableColumns, "table=rest", "load-ms", "One reader loads 100,000 keys at rest, ms"),
		figure(tableColumns, "table=load", "load-ms", "One reader loads 10,000 keys right after 500,000 writes, ms"),
		figure(tableColumns, "table=load", "soon-load-ms", "One reader loads 10,000 keys 3 s after 500,000 writes, ms"),
		figure(tableColumns, "table=load", "later-load-ms", "One reader loads 10,000 keys 5 s after 500,000 writes, ms"),
	}},
	{name: "pauses", rows: []row{
		figure(gapColumns, stopped.scenario, quietUnit, "Longest pause without an event, ms"),
		stopped, killed, dropped, frozen,
	}},
	{name: "timeouts", rows: []row{
		figure(gapColumns, "gap=silent1s", pauseUnit, "Write pause when the leader's process hangs, with etcd's timeout of 1 s, ms"),
	}},
	{name: "handoff", rows: []row{rolled}},
	{name: "updates", rows: slices.Concat(
		staleness,
		inUpdates("pause-ms", "Write pause in a rolling update under %s, ms", false),
		inUpdates("stop-ms", "A member's longest stop in a rolling update under %s, s", true),
	)},
	{name: "update-cost", rows: inUpdates("peak-MiB", "A member's peak memory in a rolling update under %s, MiB", false)},
}

// highlight is a row of the summary, with one of our clients beside Kafka, etcd and NATS.
type highlight struct {
	row  row
	ours column
}

// highlights must include the figure in which a peer is furthest ahead, and each needs three rounds. A test checks both.
// A row with Kafka has the client that Kafka gets too.
var highlights = []highlight{
	{row: stopped, ours: withFranzGo},
	{row: killed, ours: withFranzGo},
	{row: dropped, ours: tablesSystem},
	{row: frozen, ours: tablesSystem},
	{row: throughput, ours: withFranzGo},
	{row: putRate, ours: withTables},
	{row: afterPause, ours: withTables},
	{row: command, ours: withTables},
	{row: delivery(1000), ours: tablesSystem},
	{row: idleClients(1000), ours: tablesSystem},
}

// operatorRows are the figures of `make bench-operator`.
var operatorRows = []row{
	{unit: "quorums", label: "Quorums"},
	{unit: "operator-%core", label: "CPU while idle, % of a core"},
	{unit: "operator-MB", label: "Memory, MB"},
	{unit: "idle-requests/min", label: "Requests to the API server per minute while idle"},
	{unit: "new-pod-max-s", label: "Longest reaction to a change while a member hangs in a fifth of the quorums, s"},
}
