package wire

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// poolTag is the tagged field of a Fetch response that holds a sequence of ReaderLoad values.
const poolTag = memberTag + 1

// warmupTag accompanies poolTag while a member of the pool has a ReaderLoad.Warmup. It holds that
// value for every member, in the same order.
const warmupTag = memberTag + 4

// warmupSize is the encoded size of a ReaderLoad.Warmup: milliseconds as int32.
const warmupSize = 4

// loadSize is the encoded size of a ReaderLoad: id, readers and capacity as int32.
const loadSize = 3 * 4

func appendLoads(dst []byte, loads ...ReaderLoad) []byte {
	for _, l := range loads {
		for _, n := range []int32{int32(l.ID), l.Readers, l.Capacity} {
			dst = binary.BigEndian.AppendUint32(dst, uint32(n))
		}
	}
	return dst
}

func readLoads(value []byte) (loads []ReaderLoad) {
	for r := (reader{src: value}); len(r.src) >= loadSize; {
		loads = append(loads, ReaderLoad{ID: raft.NodeID(r.int32()), Readers: r.int32(), Capacity: r.int32()})
	}
	return loads
}

func (l ReaderLoad) warmsUp() bool { return l.Warmup > 0 }

func appendWarmups(dst []byte, loads ...ReaderLoad) []byte {
	for _, l := range loads {
		dst = binary.BigEndian.AppendUint32(dst, uint32(l.Warmup.Milliseconds()))
	}
	return dst
}

func readWarmup(value []byte) time.Duration {
	return time.Duration(int32(binary.BigEndian.Uint32(value))) * time.Millisecond
}

func setPool(tags *kmsg.Tags, pool []ReaderLoad) {
	tags.Set(poolTag, appendLoads(nil, pool...))
	if slices.ContainsFunc(pool, ReaderLoad.warmsUp) {
		tags.Set(warmupTag, appendWarmups(nil, pool...))
	}
}

func readPool(tags *kmsg.Tags) []ReaderLoad {
	loads, _ := findTagNumber(tags, poolTag)
	pool := readLoads(loads)

	if warmups, _ := findTagNumber(tags, warmupTag); len(warmups) == len(pool)*warmupSize {
		for i := range pool {
			pool[i].Warmup = readWarmup(warmups[i*warmupSize:])
		}
	}
	return pool
}
