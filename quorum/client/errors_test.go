package client

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// The internal packages have their own type for a code, so each method must convert it.
func TestEveryMethodReturnsAMembersCodeAsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const code = wire.TopicAuthorization
		denied := time.Now().Add(time.Second)
		address := fakemember.Start(t, wire.Clients, func(self wire.Node, body any) any {
			refusal := raft.NoError
			if !time.Now().Before(denied) {
				refusal = code
			}
			switch body.(type) {
			case *wire.MetadataRequest:
				return &wire.MetadataResponse{Brokers: []wire.Node{self}, InSync: []raft.NodeID{0}, Epoch: 1}
			case *wire.ListOffsetsRequest:
				return &wire.ListOffsetsResponse{Error: refusal, LeaderEpoch: 1}
			case *wire.ClientFetchRequest:
				time.Sleep(100 * time.Millisecond)
				return &wire.ClientFetchResponse{Error: refusal, ReadReplica: raft.None}
			case *wire.InitProducerIDRequest:
				return &wire.InitProducerIDResponse{ProducerID: 1}
			default:
				return &wire.ProduceResponse{Error: code}
			}
		})
		ctx, c, bootstrap := t.Context(), newClient(t), []string{address}
		table := must(c.OpenTable(ctx, bootstrap, TableOptions{}))
		defer table.Close()
		log := must(c.OpenLog(bootstrap, FromEarliest))
		defer log.Close()
		time.Sleep(2 * time.Second)

		got := map[string]error{"Sync": table.Sync(ctx), "Status": table.Status().Err}
		_, got["OpenTable"] = c.OpenTable(ctx, bootstrap, TableOptions{})
		_, got["Put"] = table.Put(ctx, "k", nil)
		for _, err := range table.Watch(ctx) {
			got["Watch"] = err
		}
		_, got["End"] = log.End(ctx)
		_, got["Append"] = log.Append(ctx, []byte("k"), nil)
		_, got["AppendBatch"] = log.AppendBatch(ctx, Record{Key: []byte("k")})
		log.AppendAsync(ctx, []byte("k"), nil, func(_ int64, err error) { got["AppendAsync"] = err })
		if err := log.Flush(ctx); err != nil {
			t.Fatal(err)
		}
		got["Read"] = log.Read(ctx, 1, func(Record) error { return nil })
		for _, err := range log.Records(ctx, ReadOptions{}) {
			got["Records"] = err
		}

		for method, err := range got {
			if !hasCode(err, code) || !IsRefusal(err) {
				t.Errorf("%s returns %#v, want a refusal with the code %d", method, err, code)
			}
		}
		if _, ok := got["Put"].(*Error); !ok { //nolint:errorlint // programs may do this too
			t.Errorf("Put returns a %T, want the *Error itself", got["Put"])
		}
	})
}

// A caller compares the error of its own function, or that of two views, with ==.
func TestAnExportedErrorKeepsItsIdentity(t *testing.T) {
	code := failure.Check(int16(raft.NotLeaderOrFollower), nil)
	for _, err := range []error{nil, errors.New("own"), code, fmt.Errorf("%w: %w", ErrUnknownOutcome, code)} {
		first, second := exported(err), exported(err)
		if first != second || exported(first) != first || fmt.Sprint(first) != fmt.Sprint(err) {
			t.Errorf("%v has become %#v, and then %#v", err, first, exported(first))
		}
		if errors.Is(first, ErrUnknownOutcome) != errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("%v no longer tells whether its outcome is unknown", err)
		}
	}
}
