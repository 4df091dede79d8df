//go:build e2e && linux

package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/internal/testing/netlab"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// inNetlab runs the test again in a network namespace of its own. It returns true in that copy.
func inNetlab(t *testing.T) bool {
	t.Helper()
	if netlab.Inside() {
		if err := netlab.SetUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		return true
	}
	cmd, err := netlab.Isolated(t.Context(), "-test.v", "-test.timeout=10m", "-test.run=^"+t.Name()+"$")
	if err != nil {
		need.Missing(t, "%v", err)
	}
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	return false
}

// The tests in virtual time have no packet loss, congestion control or sendfile. This one has the kernel's, at a tenth of real
// rates and sizes. The copies of each write take many fetch timeouts.
func TestLimitedLinkCarriesOneCopyForEachReceiver(t *testing.T) {
	if !inNetlab(t) {
		return
	}
	const voters, observers, tables, writes, size, mbit = 3, 10, 30, 2, 768 << 10, 20
	var hosts []*netlab.Host
	q := startOn(t, voters, func(p *process) {
		h := p.moveToHost(p.id)
		if err := h.SetRate(t.Context(), mbit); err != nil {
			t.Fatal(err)
		}
		hosts = append(hosts, h)
	}, "client.read.replicas=leader")
	leader, before := q.settled()
	bootstrap := q.bootstrap()
	q.extra = append(q.extra, "observer.only=true")
	for i := range observers {
		p := q.member(1000 + i)
		p.joining = true
		p.moveToHost(voters + i)
		q.format(p, "--no-initial-controllers")
		p.start()
	}
	var readers []*client.Table
	for range tables {
		table, err := new(client.Client).OpenTable(t.Context(), bootstrap, client.TableOptions{Prefix: "app/"})
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		readers = append(readers, table)
	}
	allCaughtUp := func() bool {
		time.Sleep(200 * time.Millisecond) // the leader's status takes bandwidth too
		end := leader.status()
		return end != nil && !slices.ContainsFunc(q.members[voters:], func(p *process) bool {
			s := p.status()
			return s == nil || !s.Ready || s.HighWatermark < end.HighWatermark
		})
	}
	q.await("the observers to join", allCaughtUp)
	log, err := new(client.Client).OpenLog(bootstrap, client.FromLatest)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()

	began, sentBefore := time.Now(), sum(t, hosts, (*netlab.Host).Sent)
	for i := range writes {
		value := make([]byte, size)
		_, _ = rand.Read(value)
		start := time.Now()
		if _, err := log.Append(t.Context(), fmt.Append(nil, "app/", i), value); err != nil {
			t.Fatal(err)
		}
		t.Logf("e2e: large write %d on a limited link took %v", i+1, time.Since(start).Round(time.Millisecond))
	}
	// The followers' copies may overflow the link's queue. The others must not, or it drops the small responses too.
	q.await("the followers to have the writes", func() bool {
		end := leader.status()
		return end != nil && !slices.ContainsFunc(q.members[:voters], func(p *process) bool {
			s := p.status()
			return s == nil || s.HighWatermark < end.HighWatermark
		})
	})
	retransmittedBefore := sum(t, hosts, (*netlab.Host).Retransmitted)
	q.await("the Tables to have the writes", func() bool {
		return !slices.ContainsFunc(readers, func(table *client.Table) bool { return table.Status().Keys < writes })
	})
	q.await("the observers to have the writes", allCaughtUp)
	copies := float64(sum(t, hosts, (*netlab.Host).Sent)-sentBefore) / (writes * size * (voters - 1 + observers + tables))
	t.Logf("e2e: all receivers had them after %v, with %.2f copies each", time.Since(began).Round(time.Second), copies)
	if _, after := q.settled(); after.Epoch != before.Epoch || copies > 1.1 {
		t.Errorf("%d elections and %.2f copies for each receiver, want none and at most 1.1", after.Epoch-before.Epoch, copies)
	}
	const segments = writes * size * (observers + tables) / 1448
	retransmitted := sum(t, hosts, (*netlab.Host).Retransmitted) - retransmittedBefore
	t.Logf("e2e: the voters retransmitted %d of about %d segments to observers and Tables", retransmitted, segments)
	if retransmitted > segments/20 {
		t.Errorf("want at most %d retransmissions", segments/20)
	}
}

// moveToHost makes a member run on a host of its own, which has no limit yet.
func (p *process) moveToHost(number int) *netlab.Host {
	p.t.Helper()
	h, err := netlab.NewHost(p.t.Context(), number)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(h.Close)
	p.address, p.launcher = h.IP, h.Command()
	return h
}

func sum(t *testing.T, hosts []*netlab.Host, counter func(*netlab.Host) (int64, error)) (total int64) {
	t.Helper()
	for _, h := range hosts {
		n, err := counter(h)
		if err != nil {
			t.Fatal(err)
		}
		total += n
	}
	return total
}
