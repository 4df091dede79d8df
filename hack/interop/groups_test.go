//go:build interop

package interop

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

var heardRecord = regexp.MustCompile(`(?m)^record (\d+)$`)

// heard returns the offsets of the records that a member has printed.
func heard(p *process) (offsets []int64) {
	for _, m := range heardRecord.FindAllStringSubmatch(p.Text(), -1) {
		offset, _ := strconv.ParseInt(m[1], 10, 64)
		offsets = append(offsets, offset)
	}
	return offsets
}

// Each client sets only the servers, the topic and the group. One member reads and the other stands
// by. When the first closes, the other resumes from its offset, also across a handoff of the quorum's
// leader. The test prints the results as a table.
func TestGroupsOfEveryClient(t *testing.T) {
	t.Parallel() // without inTurn: it mostly waits for the heartbeats and commit intervals of the clients
	programs := clients(t)
	if programs["Java"] != nil {
		programs["Java-group.protocol=consumer"] = append(kafka(t, "Client"), "consumer")
	}
	d := startDev(t)
	client := d.client(t)
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "client\tsubscribe\trebalance\tcommit\tafter a handoff\tclose")
	for _, name := range slices.Sorted(maps.Keys(programs)) {
		t.Run(name, func(t *testing.T) {
			row := playGroup(t, d, client, programs[name], name)
			fmt.Fprintf(w, "%s\t%s\n", name, strings.Join(row, "\t"))
		})
	}
	w.Flush()
	t.Logf("interop: groups\n%s", &table)
}

// playGroup returns the cells of one client's row. Any wrong result fails the test.
func playGroup(t *testing.T, d dev, client *kgo.Client, p program, group string) (row []string) {
	// expect waits until one member, and no other, has a record, and returns how long that took.
	expect := func(offset int64, one *process, others ...*process) string {
		t.Helper()
		began := time.Now()
		eventually(t, time.Minute, func() string {
			if all := heard(one); len(all) == 0 || all[len(all)-1] != offset {
				return fmt.Sprintf("%s to read the record at offset %d; it has %v\n%s", one.Name, offset, all[max(0, len(all)-5):], one.Text())
			}
			return ""
		})
		for _, other := range others {
			if all := heard(other); len(all) > 0 && all[len(all)-1] >= offset {
				t.Errorf("%s has the record at offset %d, too", other.Name, offset)
			}
		}
		return fmt.Sprintf("%d ms", time.Since(began).Milliseconds())
	}
	start := func(name string, members int) *process {
		t.Helper()
		m := p.start(t, name, d.bootstrap, "__cluster_metadata", "member", group)
		eventually(t, time.Minute, func() string {
			if n := membersOf(t, client, group); n != members {
				return fmt.Sprintf("the group to have %d members; it has %d\n%s", members, n, m.Text())
			}
			return ""
		})
		return m
	}
	closed := func(m *process) string {
		t.Helper()
		m.Send(syscall.SIGTERM)
		select {
		case <-m.Done:
		case <-time.After(30 * time.Second):
			t.Fatalf("%s has not ended 30 s after SIGTERM", m.Name)
		}
		took := strings.TrimPrefix(m.Says(t, `(?m)^closed \d+$`), "closed ")
		most := 5000
		if group == "kafkajs" {
			most += 5000 // it sleeps this long for each idle broker before it closes
		}
		if ms, _ := strconv.Atoi(took); ms > most {
			t.Errorf("%s took %q ms to close", m.Name, took)
		}
		return took + " ms"
	}

	first := appendOne(t, client)
	one := start("one", 1)
	row = append(row, expect(first, one))
	two := start("two", 2)
	if group == "kafka-go" { // its range assignor gives a single partition to the last member
		one, two = two, one
	}
	earlier := len(heard(two))
	expect(appendOne(t, client), one, two)
	closing := closed(one)
	next := appendOne(t, client)
	row = append(row, expect(next, two))
	if all := heard(two)[earlier:]; len(all) != 1 {
		t.Errorf("the second member has the records %v, want %d alone: the others were committed", all, next)
	}
	committed(t, client, group, next+1)
	row = append(row, "yes")
	d.handOff(t)
	row = append(row, expect(appendOne(t, client), two))
	if all := heard(two)[earlier:]; len(all) != 2 {
		t.Errorf("over a handoff the member has read %v", all)
	}
	closed(two)
	return append(row, closing)
}

// While it closes, librdkafka discards the records that it has fetched ahead. It would commit the offset of any control
// record among them, and so skip them.
func TestLibrdkafkaCommitsOnlyWhatItHasDelivered(t *testing.T) {
	librdkafka := clients(t)["librdkafka"]
	if librdkafka == nil {
		need.Missing(t, "confluent-kafka is not here: make interop says why")
	}
	inTurn(t, asking)
	d := startDev(t)
	client := d.client(t)
	for range 50 {
		commit(t, client, "another", appendOne(t, client))
	}

	const groups = 10
	lines := strings.Split(strings.TrimSpace(librdkafka.output(t, d.bootstrap, "__cluster_metadata", "close", fmt.Sprint(groups))), "\n")
	if len(lines) != groups {
		t.Fatalf("got %q, want a line for each of %d groups", lines, groups)
	}
	for _, line := range lines {
		var group string
		var delivered int64
		if _, err := fmt.Sscan(line, &group, &delivered); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if at := positionOf(t, client, group); at != delivered+1 {
			t.Errorf("group %s has read up to offset %d, and committed %d", group, delivered, at)
		}
	}
}

// commit stores an offset for a group without members.
func commit(t *testing.T, client *kgo.Client, group string, offset int64) {
	t.Helper()
	if err := tryCommit(t.Context(), client, group, offset); err != nil {
		t.Fatalf("commit for group %s: %v", group, err)
	}
}

func tryCommit(ctx context.Context, client *kgo.Client, group string, offset int64) error {
	partition := kmsg.NewOffsetCommitRequestTopicPartition()
	partition.Offset = offset
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = group
	request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.OffsetCommitRequestTopicPartition{partition}}}

	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
}

// membersOf counts the members that are ready to read.
func membersOf(t *testing.T, client *kgo.Client, group string) int {
	t.Helper()
	classic := kmsg.NewPtrDescribeGroupsRequest()
	classic.Groups = []string{group}
	if r, err := classic.RequestWith(t.Context(), client); err == nil && len(r.Groups) == 1 && r.Groups[0].State == "Stable" {
		return len(r.Groups[0].Members)
	}
	newer := kmsg.NewPtrConsumerGroupDescribeRequest()
	newer.Groups = []string{group}
	if r, err := newer.RequestWith(t.Context(), client); err == nil && len(r.Groups) == 1 && r.Groups[0].State == "Stable" {
		return len(r.Groups[0].Members)
	}
	return 0
}

// committed waits until a group has committed an offset.
func committed(t *testing.T, client *kgo.Client, group string, offset int64) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		if at := positionOf(t, client, group); at != offset {
			return fmt.Sprintf("group %s to commit offset %d; it is at %d", group, offset, at)
		}
		return ""
	})
}

// positionOf is the committed offset of a group; -1: none.
func positionOf(t *testing.T, client *kgo.Client, group string) int64 {
	t.Helper()
	request := kmsg.NewPtrOffsetFetchRequest()
	one := kmsg.NewOffsetFetchRequestGroup()
	request.Group, one.Group = group, group
	request.Groups = []kmsg.OffsetFetchRequestGroup{one}
	r, err := request.RequestWith(t.Context(), client)
	if err != nil || len(r.Groups) != 1 || len(r.Groups[0].Topics) != 1 {
		return -1
	}
	return r.Groups[0].Topics[0].Partitions[0].Offset
}
