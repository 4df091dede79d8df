package client

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// emptyBatchOfTwo returns a batch that covers two offsets, and has no records.
func emptyBatchOfTwo(offset int64) []byte {
	const crcAt, attributesAt, lastOffsetDeltaAt = 17, 21, 23
	raw := record.Empty(offset, 1, 1)
	binary.BigEndian.PutUint32(raw[lastOffsetDeltaAt:], 1)
	binary.BigEndian.PutUint32(raw[crcAt:], crc32.Checksum(raw[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}

func TestLogReportsTheRecordsThatItCannotRead(t *testing.T) {
	empty := [][]byte{record.Empty(1, 1, 1)}
	deleted := func(from int64) fetchStep {
		return fetchStep{from: from, code: raft.OffsetOutOfRange, logStart: 9, end: 10}
	}
	for name, c := range map[string]struct {
		from      int64
		script    []fetchStep
		want      string
		compacted bool
		fails     bool
	}{
		"missing offsets":       {script: []fetchStep{loadsOnlyZ}, want: "z", compacted: true},
		"the end of a snapshot": {from: 1, script: []fetchStep{{from: 1, batches: empty, end: 2}}, compacted: true},
		"a batch that has lost its records": {
			from: 1, script: []fetchStep{{from: 1, batches: [][]byte{emptyBatchOfTwo(1), batchesAt(3, "b")[0]}, end: 4}}, want: "b", compacted: true,
		},
		"a hidden control batch": {from: 1, script: []fetchStep{{from: 1, batches: slices.Concat(empty, batchesAt(2, "b")), end: 3}}, want: "b"},

		"deleted before a read from the start": {script: []fetchStep{deleted(0), skipsToZ(fetchStep{from: 9})}, want: "z"},
		"deleted before a read from an offset": {from: 1, script: []fetchStep{deleted(1)}, fails: true},
		"deleted during a read":                {script: []fetchStep{beginsAtA, deleted(1)}, want: "a", fails: true},
		"no offset is in the log":              {script: []fetchStep{{code: raft.OffsetOutOfRange, end: 10}}, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := startScripted(t, c.script...).openLog()
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				var keys string
				var failure error
				for r, err := range log.Records(ctx, ReadOptions{From: c.from}) {
					keys, failure = keys+string(r.Key), err
				}
				if keys != c.want || log.Compacted() != c.compacted {
					t.Errorf("got the keys %q and Compacted %v, want %q and %v", keys, log.Compacted(), c.want, c.compacted)
				}
				if hasCode(failure, raft.OffsetOutOfRange) != c.fails || ctx.Err() != nil {
					t.Errorf("got the error %v, want OFFSET_OUT_OF_RANGE: %v", failure, c.fails)
				}
			})
		})
	}
}

func TestLogFollowsFromTheEndBeyondItsIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := startScripted(t, fetchStep{from: 9, end: 9}, skipsToZ(fetchStep{from: 9, outage: 5 * time.Second})).openLog()
		ctx, cancel := log.WithSilence(t.Context(), time.Second)
		defer cancel()
		for r, err := range log.Records(ctx, ReadOptions{From: FromLatest, Follow: true}) {
			if string(r.Key) == "z" {
				return
			}
			t.Fatalf("got the key %q, want z: %v", r.Key, err)
		}
	})
}
