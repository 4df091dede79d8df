package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestAWriteHasAnUnknownOutcomeIfAnyAttemptMayBeAppended(t *testing.T) {
	var (
		timedOut    = &wire.ProduceResponse{Error: raft.RequestTimedOut}
		notAppended = &wire.ProduceResponse{Error: raft.NotLeaderOrFollower, Message: wire.NotAppended}
		deposed     = &wire.ProduceResponse{Error: raft.NotLeaderOrFollower, Message: "another reason"}
		outOfOrder  = &wire.ProduceResponse{Error: raft.OutOfOrderSequence}
		rejected    = &wire.ProduceResponse{Error: raft.InvalidRequest}
	)
	for name, c := range map[string]struct {
		responses []any
		unknown   bool
	}{
		"a follower":                      {responses: []any{notAppended, rejected}},
		"a lost sequence":                 {responses: []any{outOfOrder, rejected}},
		"a deposed leader":                {responses: []any{deposed, rejected}, unknown: true},
		"a follower after a timeout":      {responses: []any{timedOut, notAppended, rejected}, unknown: true},
		"a lost sequence after a timeout": {responses: []any{timedOut, outOfOrder}, unknown: true},
		"no topic":                        {responses: []any{&kmsg.ProduceResponse{}, rejected}, unknown: true},
		"no partition":                    {responses: []any{&kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{}}}, rejected}, unknown: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, attempts := startScripted(t), 0
				q.produce = func() any {
					attempts++
					if attempts > len(c.responses) {
						return rejected
					}
					return c.responses[attempts-1]
				}
				_, err := q.openLog().AppendBatch(t.Context(), Record{Key: []byte("k")})
				if err == nil || errors.Is(err, ErrUnknownOutcome) != c.unknown || attempts != len(c.responses) {
					t.Errorf("got %v after %d attempts, want %d attempts and an unknown outcome: %v", err, attempts, len(c.responses), c.unknown)
				}
			})
		})
	}
}

// A leader remembers only so many producers, and cannot recognize the retries of those that it has forgotten.
func TestConsecutiveWritesShareAProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, table := scriptedTable(t)
		for range 3 {
			must(table.Put(t.Context(), "k", nil))
		}
		if q.producers != 1 {
			t.Errorf("got %d producers, want 1", q.producers)
		}
	})
}

// scriptedTable returns a table that has the key k. Its quorum acknowledges writes, but does not append them.
func scriptedTable(t *testing.T) (*scriptedQuorum, *Table) {
	t.Helper()
	q := startScripted(t)
	q.log = batchesAt(0, "k")
	q.produce = func() any { return &wire.ProduceResponse{} }
	table := must(newClient(t).OpenTable(t.Context(), q.addresses, TableOptions{}))
	t.Cleanup(table.Close)
	return q, table
}

// The first attempt times out, and the leader rejects its retries. A second run would apply the update twice if that attempt is committed.
func TestUpdateRunsAgainOnlyIfTheLogProvesThatItsAttemptFailed(t *testing.T) {
	ofOwnProducer := func(sequence int32) [][]byte {
		return [][]byte{must(record.NewBuilder(1, record.None).Producer(1, 0, sequence).Append(1, []byte("k"), nil).Build(1, 1))}
	}
	for name, c := range map[string]struct {
		appended  [][]byte
		elections raft.Epoch
		want      error
	}{
		"a write of its key":            {appended: batchesAt(1, "k", "other")},
		"a write before an election":    {appended: batchesAt(1, "other"), elections: 1},
		"another write of its producer": {appended: ofOwnProducer(7)},
		"the attempt itself":            {appended: ofOwnProducer(0), want: ErrUnknownOutcome},
		"a write of another key":        {appended: batchesAt(1, "other"), want: ErrUnknownOutcome},
		"a gap":                         {appended: batchesAt(2, "k"), want: ErrUnknownOutcome},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, table := scriptedTable(t)
				runs := 0
				q.produce = func() any {
					switch {
					case runs > 1:
						return &wire.ProduceResponse{}
					case len(q.log) > 1:
						return &wire.ProduceResponse{Error: record.ConditionFailed}
					}
					q.log = append(q.log, c.appended...)
					q.epoch += c.elections
					return &wire.ProduceResponse{Error: raft.RequestTimedOut}
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err := table.Update(ctx, "k", func([]byte, bool) ([]byte, error) {
					q.locked(func() { runs++ })
					return nil, nil
				})
				if !errors.Is(err, c.want) || ctx.Err() != nil {
					t.Errorf("got %v after %d runs, want %v before the timeout", err, runs, c.want)
				}
			})
		})
	}
}

func TestUpdateRunsAgainAfterARecoveryDuringItsFunction(t *testing.T) {
	for name, c := range map[string]struct{ idle, outage, afterRecovery time.Duration }{
		// The outage closes the reader's connection, as a real recovery does. Otherwise the write could get that connection.
		"only a new connection shows it":  {idle: 6 * time.Minute, outage: time.Second}, // the kept connection has expired
		"only the table's reader sees it": {afterRecovery: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, table := scriptedTable(t)
				must(table.Put(t.Context(), "k", nil))
				time.Sleep(c.idle)
				runs := 0
				must(table.Update(t.Context(), "k", func([]byte, bool) ([]byte, error) {
					runs++
					if runs == 1 {
						q.locked(func() { q.epoch, q.script = 1_000_000, []fetchStep{{batches: q.log, end: 1, outage: c.outage}} })
					}
					time.Sleep(c.afterRecovery)
					return nil, nil
				}))
				if runs < 2 {
					t.Error("the update was committed on the basis of the old log")
				}
			})
		})
	}
}
