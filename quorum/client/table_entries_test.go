package client

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

func TestAppendingToAValueDoesNotChangeTheTable(t *testing.T) {
	for _, value := range []string{"", "value"} {
		e := pack(record.Record{Key: []byte("key"), Value: []byte(value), Offset: 7, Timestamp: -1}).unpack()
		if e.Key != "key" || e.Value == nil || string(e.Value) != value || e.Offset != 7 || e.Timestamp.UnixMilli() != -1 {
			t.Errorf("packed %q, unpacked %+v", value, e)
		}
		if cap(e.Value) != len(e.Value) {
			t.Errorf("the value %q has the capacity %d", value, cap(e.Value))
		}
	}
}

func TestAnEntryIsOneCopyOfItsRecord(t *testing.T) {
	response := bytes.Repeat([]byte("x"), 200)
	var p packedEntry
	if got := testing.AllocsPerRun(100, func() { p = pack(record.Record{Key: response[:100], Value: response[100:]}) }); got != 1 {
		t.Errorf("%v allocations, want 1", got)
	}
	clear(response)
	if e := p.unpack(); e.Key[0] != 'x' || e.Value[0] != 'x' {
		t.Errorf("the entry shares its memory with the response: %+v", e)
	}
}

// BenchmarkKeyOverhead reports the heap that a table needs for an entry, beyond its key of 20 bytes and its value of 100.
func BenchmarkKeyOverhead(b *testing.B) {
	const keys = 100_000
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	for b.Loop() {
		before, all := heap(), newEntries()
		for i := range keys {
			all.Set(pack(record.Record{Key: fmt.Appendf(nil, "%020d", i), Value: make([]byte, 100)}))
		}
		b.ReportMetric((heap()-before)/keys-120, "bytes/key")
		runtime.KeepAlive(all)
	}
}

// After a restore, the same offset may hold another value.
func TestDifferenceComparesOffsetsAndValues(t *testing.T) {
	var states []*entries
	for _, packed := range []func(record.Record) packedEntry{pack, packOmitted} {
		for _, r := range []record.Record{{Offset: 1, Value: []byte{}}, {Offset: 1, Value: []byte("a")}, {Offset: 2, Value: []byte("a")}} {
			r.Key = []byte("k")
			state := newEntries()
			state.Set(packed(r))
			states = append(states, state)
		}
	}
	for i, before := range states {
		for j, after := range states {
			if events := slices.Collect(difference(before, after.Copy())); (len(events) == 0) != (i == j) {
				t.Errorf("from state %d to state %d, got the events %+v", i, j, events)
			}
		}
	}
}
