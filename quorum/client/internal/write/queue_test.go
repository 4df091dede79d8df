package write_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/write"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newClient returns a Client on the test's network.
func newClient(t *testing.T) *client.Client { return &client.Client{Dial: memnet.For(t).Dial} }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// slowConn carries 16 KiB every 10 ms.
type slowConn struct{ net.Conn }

func (c slowConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		time.Sleep(10 * time.Millisecond)
		var n int
		n, err = c.Conn.Write(p[written:min(written+16<<10, len(p))])
		written += n
	}
	return written, err
}

// A record that takes longer than the idle timeout still arrives, because it keeps making progress.
func TestSlowLinkIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 500 * time.Millisecond
		c := client.Client{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := memnet.For(t).Dial(ctx, network, address)
			return slowConn{conn}, err
		}}
		log := must(c.OpenLog([]string{fakemember.StartAcceptingLeader(t)}, client.FromEarliest))
		defer log.Close()
		ctx, cancel := log.WithSilence(t.Context(), limit)
		defer cancel()
		value := make([]byte, 2*write.MaxSharedBytes)  // large enough to be sent in its own batch
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // and cannot be compressed
		began := time.Now()
		offset, err := log.Append(ctx, []byte("k"), value)
		if err != nil || offset != 7 {
			t.Errorf("appended at %d, %v", offset, err)
		}
		if took := time.Since(began); took < limit {
			t.Errorf("took %s, which shows nothing", took)
		}
		time.Sleep(limit + 100*time.Millisecond)
		if ctx.Err() != nil {
			t.Error("nothing was asked of the quorum, and that counted as its silence")
		}
	})
}

func TestRecordThatIsTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := must(newClient(t).OpenLog([]string{fakemember.StartAcceptingLeader(t)}, client.FromEarliest))
		defer log.Close()
		_, err := log.Append(t.Context(), []byte("k"), make([]byte, client.MaxRecordBytes))
		const want = "MESSAGE_TOO_LARGE: key, value and headers have 8388609 bytes: including length prefixes, " +
			"a record may take 8388608, or less where message.max.bytes is lower"
		if err == nil || err.Error() != want {
			t.Errorf("\n got %v\nwant %s", err, want)
		}
	})
}

// A record that needs its own batch waits for earlier appends, but not for those that start later.
func TestLargeRecordAmongOthers(t *testing.T) {
	log := must(new(client.Client).OpenLog([]string{fakemember.StartAcceptingLeader(t)}, client.FromEarliest))
	defer log.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	busy, stop := context.WithCancel(ctx)
	var others sync.WaitGroup
	for range 3 {
		others.Go(func() {
			for busy.Err() == nil {
				log.AppendAsync(ctx, []byte("k"), make([]byte, 1000), func(int64, error) {})
			}
		})
	}
	before := false
	log.AppendAsync(ctx, []byte("k"), nil, func(int64, error) { before = true })
	_, err := log.Append(ctx, []byte("k"), make([]byte, 2*write.MaxSharedBytes))
	if err != nil || !before {
		t.Errorf("%v; the append before it has ended: %v", err, before)
	}
	stop()
	others.Wait()
}

// A write that has timed out stays in its batch, which is retried for the other write in it.
func TestARetryDoesNotReplaceTheNextValueOfACallerThatGaveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var values []string
		recovers := time.Now().Add(time.Second)
		log := logOfLeader(t, func(records []record.Record) raft.ErrorCode {
			if len(records) > 1 && time.Now().Before(recovers) {
				return raft.RequestTimedOut
			}
			mu.Lock()
			defer mu.Unlock()
			for _, each := range records {
				values = append(values, string(each.Value))
			}
			return raft.NoError
		})
		must(log.Append(t.Context(), []byte("k"), []byte("connected")))

		var others sync.WaitGroup
		for _, value := range []string{"alone", "patient"} {
			others.Go(func() { must(log.Append(t.Context(), []byte("other"), []byte(value))) })
			synctest.Wait()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := log.Append(ctx, []byte("k"), []byte("old")); !errors.Is(err, client.ErrUnknownOutcome) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
		must(log.Append(t.Context(), []byte("k"), []byte("new")))
		others.Wait()

		if got, want := strings.Join(values, " "), "connected alone patient old new"; got != want {
			t.Errorf("the log has %q, want %q", got, want)
		}
	})
}

func TestATombstoneIsNotHeldUpByAValueAtAFullVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := logOfLeader(t, func(records []record.Record) raft.ErrorCode {
			for _, each := range records {
				if each.Value != nil {
					return raft.KafkaStorageError
				}
			}
			return raft.NoError
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		var writers sync.WaitGroup
		for _, value := range [][]byte{nil, []byte("value"), nil} {
			writers.Go(func() {
				_, err := log.Append(ctx, []byte("k"), value)
				if (err == nil) != (value == nil) || (err != nil && !hasCode(err, raft.KafkaStorageError)) {
					t.Errorf("append %q: %v", value, err)
				}
			})
			synctest.Wait()
		}
		writers.Wait()
	})
}

// logOfLeader returns a Log whose leader takes a millisecond for each batch, and responds as the function says.
func logOfLeader(t *testing.T, respond func([]record.Record) raft.ErrorCode) *client.Log {
	t.Helper()
	leader := fakemember.Start(t, wire.Clients, func(self wire.Node, body any) any {
		switch r := body.(type) {
		case *wire.MetadataRequest:
			return &wire.MetadataResponse{Brokers: []wire.Node{self}, InSync: []raft.NodeID{0}, Epoch: 1}
		case *wire.ProduceRequest:
			time.Sleep(time.Millisecond)
			var records []record.Record
			for each, err := range must(record.Parse(r.Records)).Records() {
				records = append(records, must(each, err))
			}
			return &wire.ProduceResponse{Error: respond(records)}
		default:
			return &wire.InitProducerIDResponse{ProducerID: 1}
		}
	})
	log := must(newClient(t).OpenLog([]string{leader}, client.FromLatest))
	t.Cleanup(log.Close)
	return log
}

func hasCode(err error, code raft.ErrorCode) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == code
}
