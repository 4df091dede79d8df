package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// poolTag is the tagged field of a Fetch response that holds a sequence of ReaderLoad values.
const poolTag = memberTag + 1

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

func readPool(tags *kmsg.Tags) (pool []ReaderLoad) {
	tags.Each(func(number uint32, value []byte) {
		if number == poolTag {
			pool = readLoads(value)
		}
	})
	return pool
}
