//go:build e2e && linux

package e2e

import (
	"context"
	"flag"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

var soak = flag.Int("soak", 2, "how many times the size of a volume is appended to it")

// soakVolume is far too small for the default segment size of 1 GiB and reserve of 64 MiB, so the
// member must scale them down.
const soakVolume = 64 << 20

// unusedKey never has a value, so a tombstone for it changes nothing.
const unusedKey = "unused"

// readSlowly consumes much more slowly than the log is trimmed.
func readSlowly(ctx context.Context, t *testing.T, q *quorum) {
	client := dial(t, q.bootstrap(), load.FromStart(topic), kgo.FetchMaxBytes(256<<10), kgo.FetchMaxPartitionBytes(256<<10), kgo.MaxConcurrentFetches(1))
	last := int64(-1)
	for {
		fetches := client.PollRecords(ctx, 4)
		if ctx.Err() != nil {
			return
		}
		if err := fetches.Err(); err != nil {
			t.Errorf("the slow consumer: %v", err)
			return
		}
		for _, r := range fetches.Records() {
			if r.Offset <= last {
				t.Errorf("the slow consumer was given offset %d after %d", r.Offset, last)
			}
			last = r.Offset
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// freezeFollowers pauses one follower after the other, long enough to fall behind the start of the
// leader's log.
func freezeFollowers(ctx context.Context, t *testing.T, members []*process) {
	for n := 0; ctx.Err() == nil; n++ {
		p := members[n%len(members)]
		if s := p.status(); s == nil || s.Role == "Leader" {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		p.running.Send(syscall.SIGSTOP)
		time.Sleep(time.Second)
		p.running.Send(syscall.SIGCONT)
		time.Sleep(2 * time.Second)
	}
}

// Three voters and an observer with default settings run on small volumes, and the same keys are
// overwritten with many times the volume's size. Members and a consumer are slow. Free space always
// stays above the reserve.
func TestSoakVolumesNeverFillWithWhatIsReplaced(t *testing.T) {
	on := func(p *process) { p.mountOf(soakVolume) }
	q := startOn(t, 3, on)
	observer := q.member(3)
	observer.joining = true
	on(observer)
	q.format(observer, "--no-initial-controllers")
	observer.start()
	leader, _ := q.settled()
	w := newImage(t, q)
	w.fill(2 << 20)

	ctx, cancel := context.WithCancel(t.Context())
	var others sync.WaitGroup
	least := slices.Repeat([]int64{soakVolume}, len(q.members)) // free bytes, by member
	stopSampling := sample(t, func() {
		for i, p := range q.members {
			least[i] = min(least[i], p.freeBytes())
		}
	})
	others.Go(func() { readSlowly(ctx, t, q) })
	others.Go(func() { freezeFollowers(ctx, t, q.members) })
	began, appended := time.Now(), int64(0)
	for said := began; appended < int64(*soak)*soakVolume; appended += appendRecords * valueBytes {
		w.rewrite(appendRecords)
		if time.Since(said) > time.Minute {
			said = time.Now()
			t.Logf("%v: %d of %d MiB are appended", time.Since(began).Round(time.Second), appended>>20, *soak*soakVolume>>20)
		}
	}
	took := time.Since(began)
	cancel()
	others.Wait()
	q.awaitFor(time.Minute, "the observer to catch up", func() bool { return caughtUp(observer, leader) || caughtUp(observer, q.leads()) })
	stopSampling()
	reserve := leader.status().Disk.ReserveBytes
	for i, p := range q.members {
		if least[i] < reserve {
			t.Errorf("member %d had %.1f MiB free at the least; its reserve is %.1f MiB", p.id, mib(least[i]), mib(reserve))
		}
		lines := strings.Split(p.said(), "\n")
		if at := slices.IndexFunc(lines, func(l string) bool { return strings.Contains(l, "Free space crossed the reserve") }); at >= 0 {
			t.Errorf("member %d was below its reserve:\n%s", p.id, strings.Join(lines[max(0, at-20):min(at+5, len(lines))], "\n"))
		}
	}
	if reserve < 1<<20 {
		t.Errorf("the reserve is %d bytes", reserve)
	}
	t.Logf("e2e: %d MiB of the same %d keys appended to volumes of %d MiB in %v; free at the least: %d MiB, reserve %d MiB",
		appended>>20, len(w.newest), soakVolume>>20, took.Round(time.Second), least[0]>>20, reserve>>20)
	for _, p := range q.members {
		w.compare(p)
	}
}

// leads returns the current leader, or any member if there is none.
func (q *quorum) leads() *process {
	for _, p := range q.members {
		if s := p.status(); s != nil && s.Role == "Leader" {
			return p
		}
	}
	return q.members[0]
}

// Distinct keys fill every volume. Values are refused while tombstones are accepted. Below its reserve
// each member says what to do, and none exits. When the volumes are enlarged, the quorum continues with all acknowledged records.
func TestLiveDataFillsTheVolumes(t *testing.T) {
	q := startOn(t, 3, func(p *process) { p.mountMemory(soakVolume) })
	q.settled()
	w := newImage(t, q)
	offer := func(patience time.Duration) error {
		var records []*kgo.Record
		for range appendRecords {
			w.newest = append(w.newest, 0)
			records = append(records, w.record(len(w.newest)-1))
		}
		// The leader may have space for a batch that no follower can store. A shared client would wait for
		// that batch forever.
		client := dial(t, q.bootstrap(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.AllowIdempotentProduceCancellation())
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		defer context.AfterFunc(ctx, client.Close)()
		return client.ProduceSync(ctx, records...).FirstErr()
	}
	var err error
	for err == nil {
		if err = offer(10 * time.Second); len(w.newest)*valueBytes > soakVolume {
			t.Fatal("more live data was taken than the volume has bytes")
		}
	}
	t.Logf("with %d MiB of live data: %v", len(w.newest)*valueBytes>>20, err)
	unsure := len(w.newest) - appendRecords // some keys from here on may have been stored despite the error
	q.await("the leader to be at its data limit", func() bool {
		s := q.leads().status()
		full := s != nil && s.Role == "Leader" && s.Disk.DataBytes+appendRecords*valueBytes > s.Disk.DataLimitBytes
		if !full {
			_ = offer(time.Second)
		}
		return full
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := dial(t, q.bootstrap()).ProduceSync(ctx, &kgo.Record{Key: []byte(unusedKey)}).FirstErr(); err != nil {
		t.Fatalf("a tombstone at the data limit: %v", err)
	}
	// The data limit keeps a volume above its reserve, so only a smaller volume gets below it.
	for _, p := range q.members {
		q.await("the files to fit a smaller volume", func() bool { return p.resize(soakVolume*5/8) == nil })
	}
	const advice = "expand the volume"
	q.await("all members to be below their reserve, and those that follow to say what helps", func() bool {
		for _, p := range q.members {
			s := p.status()
			if s == nil || !s.Disk.BelowReserve {
				return false
			}
			if code, why := p.get("/readyz"); s.Role != "Leader" && (code != http.StatusServiceUnavailable || !strings.Contains(why, advice)) {
				return false
			}
		}
		return true
	})
	for _, p := range q.members {
		if !strings.Contains(p.said(), advice) {
			t.Errorf("the log of member %d does not say what helps", p.id)
		}
	}
	q.livesOn()
	for _, p := range q.members {
		p.enlarge(2 * soakVolume)
	}
	q.settled()
	var again []*kgo.Record
	for key := unsure; key < len(w.newest); key++ {
		again = append(again, w.record(key))
	}
	w.write(again)
	q.livesOn()
	for _, p := range q.members {
		w.compare(p)
	}
}
