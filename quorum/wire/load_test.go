package wire

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFetchTagCarriesTheWarmup(t *testing.T) {
	for _, warmup := range []time.Duration{0, 59500 * time.Millisecond} {
		load := ReaderLoad{ID: 1000, Readers: 3, Capacity: 9, Warmup: warmup}
		if got := readFetchTag(appendFetchTag(nil, &FetchTag{Load: &load, Repaired: true})); *got.Load != load {
			t.Errorf("got %+v, want %+v", *got.Load, load)
		}
	}
}

func TestPoolCarriesWarmupsApartFromTheLoads(t *testing.T) {
	plain := []ReaderLoad{{ID: 0, Readers: 1, Capacity: 9}, {ID: 1000, Capacity: 9}}
	pool := slices.Clone(plain)
	pool[1].Warmup = time.Minute

	var tags kmsg.Tags
	setPool(&tags, pool)
	if got := readPool(&tags); !slices.Equal(got, pool) {
		t.Errorf("got %+v, want %+v", got, pool)
	}

	var withoutWarmup kmsg.Tags
	loads, _ := findTagNumber(&tags, poolTag)
	withoutWarmup.Set(poolTag, loads)
	if got := readPool(&withoutWarmup); len(loads) != 24 || !slices.Equal(got, plain) {
		t.Errorf("the pool's own field has %d bytes with %+v, want 24 with %+v", len(loads), got, plain)
	}

	tags.Set(warmupTag, []byte{0, 0, 1, 0, 0})
	if got := readPool(&tags); !slices.Equal(got, plain) {
		t.Errorf("with a truncated field: got %+v, want %+v", got, plain)
	}
}
