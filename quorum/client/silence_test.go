package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// startBroker starts a fake leader that hands out a producer id. produce responds to appends, and metadata may change or
// replace the response that names the leader. A nil response closes the connection.
func startBroker(t *testing.T, metadata func(*wire.MetadataResponse) any, produce func() any) (address string) {
	t.Helper()
	return startServer(t, wire.Clients, func(self wire.Node, body any) any {
		switch body.(type) {
		case *wire.MetadataRequest:
			return metadata(&wire.MetadataResponse{Brokers: []wire.Node{self}, Replicas: []raft.NodeID{0}, InSync: []raft.NodeID{0}, Epoch: 1})
		case *wire.InitProducerIDRequest:
			return &wire.InitProducerIDResponse{ProducerID: 1}
		default:
			return produce()
		}
	})
}

func stillLeads(m *wire.MetadataResponse) any { return m }

// startAcceptingLeader starts a fake leader that accepts all appends.
func startAcceptingLeader(t *testing.T) (address string) {
	t.Helper()
	return startBroker(t, stillLeads, func() any { return &wire.ProduceResponse{BaseOffset: 7} })
}

// startSilent starts a frozen member: the kernel accepts connections, but there is no response.
func startSilent(t *testing.T) (address string) {
	t.Helper()
	ln := must(memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	t.Cleanup(func() { _ = ln.Close() })
	return ln.Addr().String()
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
		c := Client{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := memnet.For(t).Dial(ctx, network, address)
			return slowConn{conn}, err
		}}
		log := must(c.OpenLog([]string{startAcceptingLeader(t)}, FromEarliest))
		defer log.Close()
		ctx, cancel := log.WithSilence(t.Context(), limit)
		defer cancel()
		value := make([]byte, 2*maxSharedBytes)        // large enough to be sent in its own batch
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

func TestSilenceEndsAnAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := must(newClient(t).OpenLog([]string{startSilent(t)}, FromEarliest))
		defer log.Close()
		ctx, cancel := log.WithSilence(t.Context(), 200*time.Millisecond)
		defer cancel()
		if _, err := log.Append(ctx, []byte("k"), nil); err == nil {
			t.Error("appended")
		}
		if _, ok := errors.AsType[*SilenceError](context.Cause(ctx)); !ok {
			t.Errorf("ended by %v", context.Cause(ctx))
		}
	})
}

// A silent member costs one second, not the whole timeout.
func TestAnotherMemberIsTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, leader := startSilent(t), startAcceptingLeader(t)
		for _, bootstrap := range [][]string{{silent, leader}, {leader, silent}} {
			log := must(newClient(t).OpenLog(bootstrap, FromEarliest))
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			if err := log.Ping(ctx); err != nil {
				t.Error(err)
			}
			if _, err := log.Append(ctx, []byte("k"), nil); err != nil {
				t.Errorf("%v; trouble %v", err, log.Trouble())
			}
			cancel()
			log.Close()
		}
	})
}

func TestAnotherMemberIsAskedWhoLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startMember(t)
		m.nodes = []wire.Node{node(t, 1, m.address)}
		m.leader.Store(1)
		m.leads.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond) // less than the limit of one attempt
		defer cancel()
		if _, err := newClient(t).DescribeQuorum(ctx, []string{startSilent(t), m.address}); err != nil {
			t.Error(err)
		}
	})
}

func TestRecordThatIsTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := must(newClient(t).OpenLog([]string{startAcceptingLeader(t)}, FromEarliest))
		defer log.Close()
		_, err := log.Append(t.Context(), []byte("k"), make([]byte, MaxRecordBytes))
		const want = "MESSAGE_TOO_LARGE: key, value and headers have 8388609 bytes: including length prefixes, " +
			"a record may take 8388608, or less where message.max.bytes is lower"
		if err == nil || err.Error() != want {
			t.Errorf("\n got %v\nwant %s", err, want)
		}
	})
}

// A record that needs its own batch waits for earlier appends, but not for those that start later.
func TestLargeRecordAmongOthers(t *testing.T) {
	log := must(new(Client).OpenLog([]string{startAcceptingLeader(t)}, FromEarliest))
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
	_, err := log.Append(ctx, []byte("k"), make([]byte, 2*maxSharedBytes))
	if err != nil || !before {
		t.Errorf("%v; the append before it has ended: %v", err, before)
	}
	stop()
	others.Wait()
}

func TestSilenceEndsAReadWhoseLeaderCannotBeReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gone := must(memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0"))
		leader := node(t, 1, gone.Addr().String())
		follower := startServer(t, wire.Clients, func(self wire.Node, _ any) any {
			return &wire.MetadataResponse{Brokers: []wire.Node{self, leader}, Leader: 1, Epoch: 1}
		})
		_ = gone.Close()
		log := must(newClient(t).OpenLog([]string{follower}, FromEarliest))
		defer log.Close()
		patience, giveUp := context.WithTimeout(t.Context(), 15*time.Second)
		defer giveUp()
		ctx, cancel := log.WithSilence(patience, 500*time.Millisecond)
		defer cancel()
		for _, err := range log.Records(ctx, ReadOptions{}) {
			t.Log(err)
		}
		if _, ok := errors.AsType[*SilenceError](context.Cause(ctx)); !ok {
			t.Errorf("ended by %v", context.Cause(ctx))
		}
	})
}

// The deadline may pass during a dial or between two dials. An HTTP port is silent in the same way.
func TestPingOfASilentPortSaysWhatIsWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := must(newClient(t).OpenLog([]string{startSilent(t)}, FromEarliest))
		defer log.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 2*connectTimeout)
		defer cancel()
		if err := log.Ping(ctx); err == nil || !strings.Contains(err.Error(), "use the CLIENT address") {
			t.Errorf("got %v", err)
		}
	})
}

// While a leader is overloaded, all its clients probe the other voters.
func TestProbesSlowDownAfterTheTimeOfAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, silent := time.Now(), startSilent(t)
		leader := node(t, 1, silent)
		var early, late atomic.Int32
		s := newClient(t).newSession([]string{startBroker(t, func(m *wire.MetadataResponse) any {
			switch since := time.Since(began); {
			case since < 3*time.Second:
				early.Add(1)
			case since >= 30*time.Second:
				late.Add(1)
			}
			m.Brokers, m.Leader = append(m.Brokers, leader), leader.ID
			return m
		}, nil)})
		defer s.leave()
		overdue := &stallWatch{session: s, address: silent}
		overdue.expect(time.Nanosecond, false)
		time.Sleep(time.Minute)
		if early, late := early.Load(), late.Load(); early < 25 || late < 25 || late > 60 {
			t.Errorf("%d probes in the first 3 s, and %d in the last 30 s; want ten a second, and then one or two", early, late)
		}
	})
}
