package batchforms

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// WithMaxTimestamp returns a copy of a batch whose header claims another largest timestamp.
func WithMaxTimestamp(batch []byte, timestamp int64) []byte {
	const crcAt, crcFrom, maxTimestampAt = 17, 21, 35
	p := slices.Clone(batch)
	binary.BigEndian.PutUint64(p[maxTimestampAt:], uint64(timestamp))
	binary.BigEndian.PutUint32(p[crcAt:], crc32.Checksum(p[crcFrom:], crc32.MakeTable(crc32.Castagnoli)))
	return p
}
