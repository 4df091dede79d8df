package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// This file holds the rules by which both Open and `quorum verify` check a log's batches: CheckBatch
// finds damage that a batch's CRC cannot, and IsTorn decides whether a crash explains it. Extent has the
// rules for the log as a whole.

// ErrOutOfPlace is wrapped by the error for a batch that has a valid CRC but the wrong offset or epoch.
var ErrOutOfPlace = errors.New("batch is out of place")

// OutOfPlace returns an error that wraps ErrOutOfPlace.
func OutOfPlace(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrOutOfPlace, fmt.Sprintf(format, args...))
}

// CheckBatch checks the two fields of a log batch that its CRC does not cover. offset is where the
// previous batch ended and epoch is that batch's epoch; a negative value means unknown.
//
// The epoch can only change at the LeaderChange that each leader writes first. That record repeats its
// epoch under the CRC, unless Kafka wrote it, or it is stored in data format 1 or 2.
func CheckBatch(b record.Batch, offset int64, epoch raft.Epoch) error {
	switch {
	case offset >= 0 && b.BaseOffset != offset:
		return OutOfPlace("base offset %d, expected %d", b.BaseOffset, offset)
	case b.Epoch < max(epoch, 0):
		return OutOfPlace("epoch %d after epoch %d", b.Epoch, max(epoch, 0))
	}
	opens := false
	if b.IsControl() {
		controls, _ := record.DecodeControls(b) // the caller reports invalid records
		for _, c := range controls {
			if c.Epoch > 0 && c.Epoch != b.Epoch {
				return OutOfPlace("epoch %d, but its LeaderChange says %d", b.Epoch, c.Epoch)
			}
			if change, ok := c.Record.(raft.LeaderChange); ok && (len(change.Granting) > 0 || len(c.GroupRecords) == 0) {
				// This LeaderChange starts an epoch. Others exist only to carry consumer group records.
				opens = true
			}
		}
	}
	if epoch >= 0 && b.Epoch > epoch && !opens {
		return OutOfPlace("epoch %d begins without a LeaderChange after epoch %d", b.Epoch, epoch)
	}
	return nil
}

// IsTorn reports whether an interrupted write (a torn write) explains the invalid batch at a position
// of a segment. offset is the base offset that the batch should have. The caller has established that
// the batch is not known to be committed, and that at most MaxGroup bytes follow it.
//
// A torn write was never acknowledged, so it can be truncated. It ends early, has sectors that read as
// zeros, or runs into unrelated bytes. In contrast, a batch that was written completely and corrupted
// afterwards may have been acknowledged, and dropping it silently could lose a committed record.
func IsTorn(file io.ReaderAt, position, size, offset int64) (bool, error) {
	t := tail{data: make([]byte, size-position), firstSector: sectorSize - int(position%sectorSize)}
	n, err := file.ReadAt(t.data, position)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	t.data = t.data[:n]
	return t.torn(offset), nil
}

const (
	sectorSize = 512 // the smallest unit that a disk writes atomically

	// Byte positions in a batch's header: of the length, the epoch, the CRC, and the first byte that the
	// CRC covers.
	lengthAt, epochAt, crcAt, crcFrom = 8, 12, 17, 21

	// maxBitSearch is the size of the largest batch that flippedBit searches for a single flipped bit. In
	// a larger batch, a torn write would too often look like a flipped bit by chance.
	maxBitSearch = 64 << 10
)

// tail is the rest of a segment, from its first invalid batch on.
type tail struct {
	data        []byte
	firstSector int // how many bytes of data lie before the first sector boundary
}

func (t tail) torn(offset int64) bool {
	if len(t.data) < record.HeaderSize || t.headLost(offset) {
		return true
	}
	if t.bodyIntact() {
		return false // the CRC matches, so only header fields that it does not cover are wrong
	}
	length := binary.BigEndian.Uint32(t.data[lengthAt:])
	size := epochAt + int(min(length, record.MaxSize))
	switch {
	case int64(binary.BigEndian.Uint64(t.data)) != offset || size < record.HeaderSize || size > record.MaxSize:
		next := t.nextBatch(offset) // the header is garbage, so only a later batch can show where this one ends
		return next < 0 || t.sectorLost(0, next)
	case size > len(t.data):
		return true
	}
	if at, ok := flippedBit(t.data[:size]); ok {
		return t.sectorLost(at, at+1)
	}
	// An intact batch normally ends in exactly one zero byte, so two suggest that its end was not written.
	if t.sectorLost(0, size) || allZero(t.data[size-2:]) {
		return true
	}
	rest := t.data[size:]
	follower, err := record.ParseHeader(rest)
	return !allZero(rest) && (err != nil || follower.BaseOffset <= offset)
}

// headLost reports whether the part of the batch in its first sector reads as zeros where data is
// expected.
func (t tail) headLost(offset int64) bool {
	head := t.data[:min(t.firstSector, len(t.data))]
	return allZero(head) && !bytes.HasPrefix(binary.BigEndian.AppendUint64(nil, uint64(offset)), head)
}

// sectorLost reports whether a sector after the first one overlaps data[from:to] and reads as zeros.
func (t tail) sectorLost(from, to int) bool {
	for start := t.firstSector; start < to; start += sectorSize {
		if end := min(start+sectorSize, len(t.data)); end > from && allZero(t.data[start:end]) {
			return true
		}
	}
	return false
}

// bodyIntact reports whether the CRC matches, with the length as stored or with one bit of it flipped.
func (t tail) bodyIntact() bool {
	length, crc := binary.BigEndian.Uint32(t.data[lengthAt:]), binary.BigEndian.Uint32(t.data[crcAt:])
	for bit := range 33 { // shifting by 32 flips no bit, which tries the length as stored
		end := epochAt + int64(length^uint32(1)<<bit)
		if end >= record.HeaderSize && end <= int64(len(t.data)) && crc32.Checksum(t.data[crcFrom:end], castagnoli) == crc {
			return true
		}
	}
	return false
}

// nextBatch returns the position in data of the first valid batch with a base offset above offset, or
// -1.
func (t tail) nextBatch(offset int64) int {
	for at := 1; at+record.HeaderSize <= len(t.data); at++ {
		if t.data[at+crcAt-1] != record.Magic {
			continue
		}
		if b, err := record.Parse(t.data[at:]); err == nil && b.BaseOffset > offset {
			return at
		}
	}
	return -1
}

// flippedBit reports whether a single flipped bit explains a batch's CRC mismatch, and in which byte.
// A CRC is linear, so the XOR of the stored and the computed CRC depends only on which bit was
// flipped.
func flippedBit(batch []byte) (at int, ok bool) {
	difference := crc32.Checksum(batch[crcFrom:], castagnoli) ^ binary.BigEndian.Uint32(batch[crcAt:])
	if bits.OnesCount32(difference) == 1 {
		return crcAt + bits.LeadingZeros32(difference)/8, true
	}
	if len(batch) > maxBitSearch {
		return 0, false
	}
	for bit := range 8 {
		effect := castagnoli[1<<bit] // how the CRC changes if this bit of the last byte is flipped
		for at := len(batch) - 1; at >= crcFrom; at-- {
			if effect == difference {
				return at, true
			}
			effect = castagnoli[byte(effect)] ^ effect>>8
		}
	}
	return 0, false
}

func allZero(p []byte) bool { return !slices.ContainsFunc(p, func(b byte) bool { return b != 0 }) }
