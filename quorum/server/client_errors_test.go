package server

import (
	goflag "flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = goflag.Bool("update", false, "write the table of docs/clients.md anew")

// reaction is what a client does with an error.
type reaction byte

const (
	repeats reaction = 'r' // automatically, without loss
	fails   reaction = 'f' // and reports the error to the application
	resets  reaction = 's' // continues from auto.offset.reset
	never   reaction = '-' // does not send that request, or cannot get that error
)

func (r reaction) String() string {
	return map[reaction]string{repeats: "repeats", fails: "fails", resets: "starts over", never: "–"}[r]
}

// clientLibraries are the table's columns. Their reactions come from their source code: Java 4.5,
// librdkafka 2.15, kafka-python 3.1, aiokafka 0.14, kafkajs 2.2, sarama 1.62 and franz-go 1.22.
var clientLibraries = []string{"Java", "librdkafka", "kafka-python", "aiokafka", "kafkajs", "sarama", "franz-go"}

// clientErrors has a row for each error that a client can receive. All libraries must retry the
// transient ones.
var clientErrors = []struct {
	request, error string
	transient      bool
	reactions      string // one letter for each of clientLibraries
	when           string
}{
	{"Produce", "NOT_LEADER_OR_FOLLOWER", true, "rrrrrrr", "another member leads, or none does"},
	{"Produce", "NOT_ENOUGH_REPLICAS", true, "rrrrrrr", "more appends wait than `append.max.pending`, or an earlier batch of the same producer comes first"},
	{"Produce", "REQUEST_TIMED_OUT", true, "rrrrrrr", "a majority has not confirmed it in time; it may still"},
	{"Produce", "KAFKA_STORAGE_ERROR", true, "rrrrrrr", "the disk is below its reserve"},
	{"Produce", "CORRUPT_MESSAGE", false, "rrffrrf", "the batch is damaged"},
	{"Produce", "OUT_OF_ORDER_SEQUENCE_NUMBER", false, "rfffffr", "a batch before it is missing, and is not repeated"},
	{"Produce", "INVALID_PRODUCER_EPOCH", false, "ffffffr", "the same producer id has gone on in a later epoch"},
	{"Produce", "MESSAGE_TOO_LARGE", false, "fffffff", "the batch is larger than `message.max.bytes`. Java and kafka-python first divide it"},
	{"Produce", "INVALID_RECORD", false, "fffffff", "a record has no key, or the batch is none of a client's"},
	{"Produce", "INVALID_REQUEST", false, "fffffff", "a transaction"},
	{"Produce", "INVALID_REQUIRED_ACKS", false, "fffffff", "`acks` is none of all, 1 and 0"},
	{"Produce", "UNSUPPORTED_COMPRESSION_TYPE", false, "fffffff", "an unknown codec"},
	{"InitProducerID", "COORDINATOR_LOAD_IN_PROGRESS", true, "rrrrrrr", "no leader is known"},
	{"Fetch", "NOT_LEADER_OR_FOLLOWER", true, "rrrrrrr", "the member is cut off, has reached its limit of readers, or cannot serve this old client"},
	{"Fetch", "OFFSET_NOT_AVAILABLE", true, "rrrrrrr", "the member does not know yet that so much is committed"},
	{"Fetch", "FENCED_LEADER_EPOCH", true, "rrr-rrr", "the client believes in an earlier leader"},
	{"Fetch", "UNKNOWN_LEADER_EPOCH", true, "rrr-rrr", "the member has not heard of the client's leader yet"},
	{"Fetch", "OFFSET_OUT_OF_RANGE", false, "sssssfs", "there is no such offset, and never was"},
	{"ListOffsets", "NOT_LEADER_OR_FOLLOWER", true, "rrrrrrr", "another member leads, or none does"},
	{"ListOffsets", "OFFSET_NOT_AVAILABLE", true, "rrrrrrr", "the leader is new; LEADER_NOT_AVAILABLE to older clients"},
	{"ListOffsets", "FENCED_LEADER_EPOCH", true, "rrr--rr", "the client believes in an earlier leader"},
	{"ListOffsets", "UNKNOWN_LEADER_EPOCH", true, "rrr--rr", "the member has not heard of the client's leader yet"},
	{"ListOffsets", "REQUEST_TIMED_OUT", true, "rrrrrrr", "a majority has not confirmed the leader in time"},
	{"OffsetForLeaderEpoch", "NOT_LEADER_OR_FOLLOWER", true, "rrr---r", "another member leads, or none does"},
	{"OffsetForLeaderEpoch", "FENCED_LEADER_EPOCH", true, "rrr---r", "the client believes in an earlier leader"},
	{"OffsetForLeaderEpoch", "UNKNOWN_LEADER_EPOCH", true, "rrr---r", "the member has not heard of the client's leader yet"},
	{"Metadata", "LEADER_NOT_AVAILABLE", true, "rrrrrrr", "no leader is known"},
	{"DescribeQuorum", "NOT_LEADER_OR_FOLLOWER", true, "r-----r", "no leader is known"},
}

func TestClientsRetryTransientErrors(t *testing.T) {
	var table strings.Builder
	fmt.Fprintf(&table, "| request | error | when | %s |\n|---|---|---|%s\n", strings.Join(clientLibraries, " | "), strings.Repeat("---|", len(clientLibraries)))
	for _, row := range clientErrors {
		if len(row.reactions) != len(clientLibraries) {
			t.Fatalf("%s %s: %d reactions of %d clients", row.request, row.error, len(row.reactions), len(clientLibraries))
		}
		fmt.Fprintf(&table, "| %s | `%s` | %s |", row.request, row.error, row.when)
		for i, r := range []reaction(row.reactions) {
			if row.transient && r != repeats && r != never {
				t.Errorf("%s %s passes, and %s %s", row.request, row.error, clientLibraries[i], r)
			}
			fmt.Fprintf(&table, " %s |", r)
		}
		table.WriteString("\n")
	}
	const page = clientsPage
	before, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	wanted := regexp.MustCompile(`(?s)\| request \| error .*?\n\n`).ReplaceAllLiteralString(string(before)+"\n", table.String()+"\n")
	if wanted = strings.TrimRight(wanted, "\n") + "\n"; wanted == string(before) {
		return
	}
	if !*update {
		t.Fatalf("%s has another table: run go test ./quorum/server -run %s -update", page, t.Name())
	}
	if err := os.WriteFile(page, []byte(wanted), 0o644); err != nil {
		t.Fatal(err)
	}
}

const clientsPage = "../../docs/clients.md"

// ofGroups matches the requests whose errors are in the page's other table.
var ofGroups = regexp.MustCompile("Group|Heartbeat|FindCoordinator|Offset(Commit|Fetch|Delete)")

var errorMetric = regexp.MustCompile(`(?m)^quorum_client_errors_total\{error="(\w+)",request="(\w+)"\}`)

// checkErrors fails the test if a member has sent a client an error that is not in the table. It runs
// at the end of every cluster test.
func (c *cluster) checkErrors(m *testMember) {
	for _, told := range errorMetric.FindAllStringSubmatch(c.exposed(m), -1) {
		known := false
		for _, row := range clientErrors {
			known = known || row.error == told[1] && row.request == told[2]
		}
		if ofGroups.MatchString(told[2]) {
			page, err := os.ReadFile(clientsPage)
			known = err == nil && strings.Contains(string(page), "`"+told[1]+"`")
		}
		if !known {
			c.t.Errorf("member %d answered a client's %s with %s: decide in the table clientErrors what clients make of that", m.id, told[2], told[1])
		}
	}
}
