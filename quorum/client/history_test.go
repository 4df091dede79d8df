package client_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// twoSurvivors writes n=10 and n=20, and kills all three voters. Only the disk of the second member that it returns has n=20.
func twoSurvivors(t *testing.T, q *memquorum.Quorum) (behind, better *memquorum.Member) {
	t.Helper()
	leader, writer := int(q.Leader().ID), openTable(t, q, q.Net.Dial, "")
	behind, better = q.Members[(leader+1)%3], q.Members[(leader+2)%3]
	write(t, writer, "n=10", "last=1")
	time.Sleep(time.Second)
	behind.Kill()
	write(t, writer, "n=20", "last=1")
	writer.Close()
	for _, m := range q.Members[:3] {
		m.Kill()
	}
	return behind, better
}

// recoverFrom makes a member the only voter, in an epoch that is extra above the lowest possible one, and starts it.
func recoverFrom(t *testing.T, m *memquorum.Member, extra uint32) {
	t.Helper()
	report, err := inspect.Verify(m.Disk, memquorum.Dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	random := bytes.NewReader(binary.BigEndian.AppendUint32(nil, extra))
	_, err = storage.RecoverQuorum(m.Disk, memquorum.Dir, storage.QuorumRecovery{Last: report.Logs[0].Last, NodeID: raft.None, Random: random})
	if err != nil {
		t.Fatal(err)
	}
	m.Start()
}

// The two attempts have the same cluster ID and end at the same offset.
func TestTableNoticesARepeatedRecovery(t *testing.T) {
	const first = 500_000
	for name, second := range map[string]uint32{"a higher epoch": 900_000, "a slightly higher epoch": first + 10, "a lower epoch": 100_000} {
		t.Run(name, func(t *testing.T) {
			withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
				behind, better := twoSurvivors(t, q)
				recoverFrom(t, behind, first)
				reader, writer := openTable(t, q, q.Net.Dial, ""), openTable(t, q, q.Net.Dial, "")
				events := watched(t, reader)
				if got := events(); got != "put last 1, put n 10, loaded" {
					t.Fatalf("after the first recovery, got the events %q", got)
				}
				time.Sleep(time.Minute) // idle connections close; an attempt on a dead one would have an unknown outcome
				behind.Kill()
				recoverFrom(t, better, second)

				mustSync(t, reader)
				if got := events(); got != "put n 20" {
					t.Errorf("after the second recovery, got the events %q", got)
				}
				if _, err := writer.Update(t.Context(), "n", increment); err != nil {
					t.Fatal(err)
				}
				wantContent(t, writer, "", "last=1 n=21")
			})
		})
	}
}

// A leader cannot tell whether an epoch that is older than its first segment belongs to its log.
func TestTableNoticesARecoveryWhoseSegmentIsDeleted(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3, Properties: compactSoon}, func(t *testing.T, q *memquorum.Quorum) {
		behind, better := twoSurvivors(t, q)
		recoverFrom(t, behind, 500_000)
		laptop := q.Net.AddHost("laptop")
		table := openTable(t, q, q.Net.DialFrom(laptop), "")
		write(t, table, "a=1")
		time.Sleep(time.Minute)
		behind.Kill()
		q.Net.Cut(laptop, better.IP, true)
		recoverFrom(t, better, 900_000)
		writer := openTable(t, q, q.Net.Dial, "")
		for _, change := range []string{"a=1", "b=1", "c=1"} { // each begins a segment
			write(t, writer, change)
			time.Sleep(time.Minute)
		}
		q.Net.Heal(laptop, better.IP)
		if _, err := table.Update(t.Context(), "n", increment); err != nil {
			t.Fatal(err)
		}
		wantContent(t, table, "", "a=1 b=1 c=1 last=1 n=21")
	})
}

// An observer that has followed the first attempt has committed records that the second one lacks.
func TestAnObserverOfAnEarlierRecoveryNeedsAnEmptyDisk(t *testing.T) {
	for name, second := range map[string]uint32{"a higher epoch": 900_000, "a lower epoch": 100_000} {
		t.Run(name, func(t *testing.T) {
			o := memquorum.Options{Voters: 3, Observers: 1, Properties: []string{"client.read.replicas=observers"}}
			withQuorum(t, o, func(t *testing.T, q *memquorum.Quorum) {
				observer := q.Members[3]
				observer.Kill()
				behind, better := twoSurvivors(t, q)
				recoverFrom(t, behind, 500_000)
				observer.Start()
				q.Await("the observer to be ready", func() bool { return observer.Status() != nil && observer.Status().Ready })
				time.Sleep(10 * time.Second)
				table := openTable(t, q, q.Net.Dial, "")
				wantContent(t, table, "", "last=1 n=10")

				behind.Kill()
				recoverFrom(t, better, second)
				time.Sleep(time.Minute)
				wantContent(t, table, "", "last=1 n=20")
				wantContent(t, openTable(t, q, q.Net.Dial, ""), "", "last=1 n=20")
				if observer.Status().Ready {
					t.Error("the observer is ready with the records of the first attempt")
				}

				observer.Kill()
				observer.Disk = vfs.NewMem()
				observer.Format(1, nil)
				observer.Start()
				q.Await("the observer to be ready", func() bool { return observer.Status() != nil && observer.Status().Ready })
			})
		})
	}
}

// The tables have no reason to contact a voter, because their observer keeps running.
func TestTableAtAnObserverNoticesAnotherHistory(t *testing.T) {
	readAtObserver := memquorum.Options{Voters: 3, Observers: 1, Properties: []string{"client.read.replicas=observers"}}
	t.Run("a repeated recovery", func(t *testing.T) {
		withQuorum(t, readAtObserver, func(t *testing.T, q *memquorum.Quorum) {
			table := tableAtObserver(t, q, q.Net.Dial)
			behind, better := twoSurvivors(t, q)
			awaitValue(q, table, "n", "20")
			for _, attempt := range []struct {
				survivor *memquorum.Member
				extra    uint32
				want     string
			}{{behind, 500_000, "last=1 n=10"}, {better, 500_010, "last=1 n=20"}} {
				recoverFrom(t, attempt.survivor, attempt.extra)
				time.Sleep(20 * time.Second)
				wantContent(t, table, "", attempt.want)
				attempt.survivor.Kill()
			}
		})
	})
	t.Run("a restore", func(t *testing.T) {
		withQuorum(t, readAtObserver, func(t *testing.T, q *memquorum.Quorum) {
			write(t, openTable(t, q, q.Net.Dial, ""), "kept=1", "lost=1")
			table := tableAtObserver(t, q, q.Net.Dial)
			restored := memquorum.Start(t, memquorum.Options{Voters: 1, Name: "restored", ClusterID: "other", Net: q.Net})
			write(t, openTable(t, restored, q.Net.Dial, ""), "kept=1", "new=1")
			for _, voter := range q.Members[:3] {
				voter.Kill()
			}
			q.Net.SetName(q.Members[0].Host, restored.Members[0].IP)
			time.Sleep(20 * time.Second)
			wantContent(t, table, "", "kept=1 new=1")
		})
	})
}

// pausedRead follows the log, but calls away after the first record. It returns the error that precedes the key "after".
func pausedRead(t *testing.T, q *memquorum.Quorum, away func()) error {
	t.Helper()
	paused := false
	for r, err := range openLog(t, q, "").Records(t.Context(), client.ReadOptions{Follow: true}) {
		if err != nil || string(r.Key) == "after" {
			return err
		}
		if !paused {
			paused = true
			away()
		}
	}
	return errors.New("the read has ended")
}

// outliveSegments writes until the members have deleted the segments that they have now, if they compact soon.
func outliveSegments(t *testing.T, q *memquorum.Quorum) {
	t.Helper()
	writer := openTable(t, q, q.Net.Dial, "")
	for _, change := range []string{"a=1", "b=1", "c=1", "after=1"} { // each begins a segment
		write(t, writer, change)
		time.Sleep(time.Minute)
	}
}

func TestLogReaderIsToldOfARecoveryUnlessItsPositionIsConfirmed(t *testing.T) {
	for _, c := range []struct {
		name       string
		lost       bool
		properties []string
		want       error
	}{
		{name: "records are lost", lost: true, want: client.ErrLogChanged},
		{name: "records are lost and the segment is deleted", lost: true, properties: compactSoon, want: client.ErrLogChanged},
		{name: "nothing is lost"},
		{name: "the member cannot tell that nothing is lost", properties: compactSoon, want: client.ErrLogChanged},
	} {
		t.Run(c.name, func(t *testing.T) {
			withQuorum(t, memquorum.Options{Voters: 3, Properties: c.properties}, func(t *testing.T, q *memquorum.Quorum) {
				leader := q.Leader()
				survivor := q.Members[(leader.ID+1)%3]
				if c.lost {
					time.Sleep(time.Second)
					survivor.Kill()
				}
				writer := openTable(t, q, q.Net.Dial, "")
				write(t, writer, "n=1")
				writer.Close()
				err := pausedRead(t, q, func() {
					time.Sleep(time.Second)
					for _, m := range q.Members {
						m.Kill()
					}
					recoverFrom(t, survivor, 0)
					outliveSegments(t, q)
				})
				if !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}

func TestElectionsAndCompactionAreNoOtherHistoryForALogReader(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1, Properties: compactSoon}, func(t *testing.T, q *memquorum.Quorum) {
		writer := openTable(t, q, q.Net.Dial, "")
		write(t, writer, "n=1")
		writer.Close()
		err := pausedRead(t, q, func() {
			for range 120 { // more than a Table accepts
				q.Leader().Stop()
				q.Members[0].Start()
			}
			outliveSegments(t, q)
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// A leader that is cut off lacks the records of its successor, just as a recovered quorum would.
func TestADeposedLeaderIsNoOtherHistoryForALogReader(t *testing.T) {
	o := memquorum.Options{Voters: 3, Properties: []string{"controller.quorum.fetch.timeout.ms=20000"}}
	withQuorum(t, o, func(t *testing.T, q *memquorum.Quorum) {
		deposed := q.Leader()
		others := slices.DeleteFunc(slices.Clone(q.Members), func(m *memquorum.Member) bool { return m == deposed })
		writer := openTable(t, q, q.Net.DialFrom(q.Net.AddHost("writer")), "")
		isolate(q, deposed)
		write(t, writer, "n=1")

		var later sync.WaitGroup
		defer later.Wait()
		err := pausedRead(t, q, func() {
			q.Net.Heal(memnet.Loopback, deposed.IP)
			q.Net.Heal(deposed.IP, memnet.Loopback)
			if role := deposed.Status().Role; role != raft.Leader.String() {
				t.Fatalf("the deposed leader already has the role %s", role)
			}
			for _, m := range others {
				q.Net.Cut(memnet.Loopback, m.IP, true)
			}
			later.Go(func() {
				time.Sleep(5 * time.Second)
				for _, m := range others {
					q.Net.Heal(memnet.Loopback, m.IP)
				}
				write(t, writer, "after=1")
			})
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// hookedConn calls a function before it sends a ListOffsets request.
type hookedConn struct {
	net.Conn
	beforeListOffsets func()
}

func (c hookedConn) Write(p []byte) (int, error) {
	if h, _, err := wire.ReadHeader(p[4:]); err == nil && h.Key == wire.ListOffsets {
		c.beforeListOffsets()
		_ = c.SetWriteDeadline(time.Time{}) // it may have passed meanwhile
	}
	return c.Conn.Write(p)
}

// The deposed leader lacks the reader's records at one request, and leads again with them at the next.
func TestALeaderThatIsElectedAgainIsNoOtherHistory(t *testing.T) {
	o := memquorum.Options{Voters: 3, Properties: []string{"controller.quorum.fetch.timeout.ms=20000"}}
	withQuorum(t, o, func(t *testing.T, q *memquorum.Quorum) {
		deposed, app := q.Leader(), q.Net.AddHost("app")
		others := except(q.Members, deposed)
		writer := openTable(t, q, q.Net.Dial, "")
		for _, ip := range []netip.Addr{others[0].IP, others[1].IP, app} {
			q.Net.Cut(deposed.IP, ip, false)
			q.Net.Cut(ip, deposed.IP, false)
		}
		write(t, writer, "n=1")

		reconnect := func(ip netip.Addr) {
			q.Net.Heal(deposed.IP, ip)
			q.Net.Heal(ip, deposed.IP)
		}
		electAgain := sync.OnceFunc(func() {
			reconnect(others[0].IP)
			reconnect(others[1].IP)
			admin := &client.Client{Dial: q.Net.Dial}
			back := status.HandoffRequest{Target: &status.ReplicaKey{NodeID: int32(deposed.ID)}}
			if _, err := admin.Handoff(t.Context(), q.Leader().Address(config.Admin), back, true); err != nil {
				t.Error(err)
			}
			q.Await("the second election", func() bool { return q.Leader() == deposed })
			write(t, writer, "after=1")
		})
		c := &client.Client{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := q.Net.DialFrom(app)(ctx, network, address)
			return hookedConn{Conn: conn, beforeListOffsets: electAgain}, err
		}}
		log, err := c.OpenLog(q.Addresses(config.Client), 0)
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for r, err := range log.Records(ctx, client.ReadOptions{Follow: true}) {
			if err != nil {
				t.Fatal(err)
			}
			if string(r.Key) == "after" {
				return
			}
			reconnect(app)
			q.Net.Cut(app, others[0].IP, true)
			q.Net.Cut(app, others[1].IP, true)
		}
	})
}
