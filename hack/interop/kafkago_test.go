//go:build interop

package interop

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// kafka-go's Reader panics on two empty batches in a row, and returns to the start after a response without a record.
func TestKafkaGoReadsEachRecordOnce(t *testing.T) {
	inTurn(t, asking)
	m := soleVoter(t, "metadata.log.segment.ms=1000", "controller.quorum.election.timeout.ms=200")
	quorum().output(t, "format", "--cluster-id", newUUID(), "--config", m.config, "--standalone")
	m.run(t, quorum())
	cli := program{"env", "QUORUM_BOOTSTRAP_SERVER=" + m.client(), quorumBinary}
	log := openLog(t, &client.Client{}, []string{m.client()})
	stored := func() (offsets []int64) {
		for r, err := range log.Records(t.Context(), client.ReadOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
			offsets = append(offsets, r.Offset)
		}
		return offsets
	}
	expectAll := func(state string) {
		t.Helper()
		for _, group := range []string{"", state} {
			reader := program{"env", "CLIENT_FROM_START=1", "CLIENT_GROUP=" + group, goClients, "kafka-go"}.
				start(t, "kafka-go", m.client(), clusterMetadata.name, "read")
			want := stored()
			eventually(t, 30*time.Second, func() string {
				if got := heard(reader); !slices.Equal(got, want) {
					return fmt.Sprintf("the reader in the group %q to get the offsets %v: %.1000s", group, want, reader.Text())
				}
				return ""
			})
			reader.Kill()
		}
	}

	cli.output(t, "put", "a", "1")
	m.restart(t)
	m.restart(t)
	time.Sleep(1100 * time.Millisecond) // the next write opens a segment
	for _, key := range []string{"b", "b", "b", "c"} {
		cli.output(t, "put", key, "1")
	}
	expectAll("elected")

	cli.output(t, "put", "d", "1") // after the group's commits
	m.restart(t, "metadata.log.max.snapshot.interval.ms=200", "min.compaction.lag.ms=0")
	eventually(t, time.Minute, func() string {
		if len(stored()) > 4 {
			return "a snapshot"
		}
		return ""
	})
	expectAll("compacted")
}

// restart stops a sole voter, adds lines to its configuration, and runs it again. That is an election.
func (m *member) restart(t *testing.T, lines ...string) {
	t.Helper()
	m.process.Send(syscall.SIGTERM)
	<-m.process.Done
	m.config = writeFile(t, "voter.properties", append([]string{readFile(t, m.config)}, lines...)...)
	m.run(t, quorum())
}
