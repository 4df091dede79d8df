package server

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestCatchUpIsPacedOnlyWhileRecordsAreCommitted(t *testing.T) {
	// read returns how long one consumer needs for 1,000 responses, if only the pace delays it.
	read := func(size int, commitsPerResponse int64) time.Duration {
		var p catchUpPace
		now, committed := raft.Instant(0), int64(1)
		for range 1000 {
			now, committed = now.Add(p.delay(now, committed, size)), committed+commitsPerResponse
		}
		return time.Duration(now)
	}
	if got, want := read(1<<20, 1), time.Second*(1000<<20-catchUpBurst)/catchUpRate; got != want {
		t.Errorf("during appends it takes %v, want %v", got, want)
	}
	if got := read(1<<20, 0); got > 2*busyFor {
		t.Errorf("without appends it takes %v", got)
	}
	if got := read(catchUpSize-1, 1); got != 0 {
		t.Errorf("near the end of the log it takes %v", got)
	}
	var p catchUpPace
	for n := range int64(5000) {
		if d := p.delay(0, n+1, 1<<20); d > catchUpMaxDelay {
			t.Fatalf("consumer %d waits for %v", n, d)
		}
	}
}

func TestPacedReadsArriveLateAndWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		w := newWire(t, c.leader())
		w.ask(produceOf(batchOf(t, 1, 900_000)))
		fetch := fetchOf(0, 1<<20)
		want := w.records(fetch)
		// read pipelines a few more fetches than the burst allows.
		const fetches = 45
		read := func() time.Duration {
			began := time.Now()
			for range fetches {
				w.send(fetch)
			}
			for i := range fetches {
				if !bytes.Contains(w.receive(), want) {
					t.Fatalf("response %d lacks the records", i)
				}
			}
			return time.Since(began)
		}
		busy := read()
		time.Sleep(busyFor)
		idle := read()
		if paced := time.Second * time.Duration(fetches*len(want)-catchUpBurst) / catchUpRate; busy < paced || idle > paced/2 {
			t.Errorf("the reads took %v after a commit and %v at an idle voter, expected about %v and no delay", busy, idle, paced)
		}
	})
}

// The response to an old client is copied, and so takes another path than the one above.
func TestOldReadersArePacedToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		w := newWire(t, c.leader())
		w.ask(produceOf(batchOf(t, 1, 900_000)))
		began := time.Now()
		for range 45 {
			if p := (testReader{clientID: "app", version: 4, maxBytes: 1 << 20}).fetch(w, 0); len(p.RecordBatches) < 900_000 {
				t.Fatalf("got %d bytes", len(p.RecordBatches))
			}
		}
		if time.Since(began) == 0 {
			t.Error("40 MB were read after a commit without a delay")
		}
	})
}
