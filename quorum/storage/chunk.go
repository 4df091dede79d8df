package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// chunk is a run of complete batches, read from one index entry of a view to a later one. Every read of
// an open directory goes through a chunk, so no stored byte is used without being checked.
//
// A batch's CRC does not cover its offset and epoch, so the chunk compares them with what is in memory.
// In a segment, each batch must begin where the previous one ended and have the epoch that the log
// recorded for that offset. A checkpoint has gaps, so its index holds a running CRC of the file instead.
type chunk struct {
	name     string
	data     []byte
	position int64 // the file position at which data begins
	end      int   // number of the first index entry after data; len(index) at the end of the view
	at       int   // the position in data of the next batch

	verified bool  // data is from a checkpoint and matched its running CRC, so batches need no check
	offset   int64 // the offset after the previous batch
	// epochs holds the first offset of each epoch, beginning with the epoch of the next batch. It is empty
	// for a checkpoint.
	epochs []raft.OffsetAndEpoch
}

// entry returns the number of the index entry from which to search for offset.
func (v view) entry(offset int64) int {
	return max(0, sort.Search(len(v.index), func(i int) bool { return v.index[i].offset > offset })-1)
}

// boundaryAt returns index entry i. For i == len(v.index), it returns an entry for the end of the
// view.
func (v view) boundaryAt(i int) indexEntry {
	if i == len(v.index) {
		return indexEntry{offset: v.next, position: v.size, recordEnd: v.recordEnd, sum: v.endSum}
	}
	return v.index[i]
}

// chunk reads about size bytes, starting at the index entry with the number first and ending at a
// later entry. It stops early at an entry whose offset is upTo or higher. It uses buf if that is large
// enough.
func (v view) chunk(buf []byte, first int, size, upTo int64) (chunk, error) {
	from := v.index[first]
	end := first + 1 + sort.Search(len(v.index)-first-1, func(i int) bool {
		return v.boundaryAt(first+1+i).offset >= upTo || v.boundaryAt(first+2+i).position-from.position > size
	})
	to := v.boundaryAt(end)
	data, err := readAt(v, buf, from.position, int(to.position-from.position))
	if err != nil {
		return chunk{}, err
	}
	if v.summed && crc32.Update(from.sum, castagnoli, data) != to.sum {
		return chunk{}, fault(LogCorrupt, "%s between positions %d and %d: the bytes have changed since they were written",
			v.name, from.position, to.position)
	}
	current := sort.Search(len(v.epochs), func(i int) bool { return v.epochs[i].Offset > from.offset }) - 1
	return chunk{
		name: v.name, data: data, position: from.position, end: end,
		verified: v.summed, offset: from.offset, epochs: v.epochs[max(current, 0):],
	}, nil
}

// next returns the next batch that ends after the offset from. It returns io.EOF at the end of the
// chunk, and also on reaching the offset upTo, because batches beyond upTo may be truncated at any
// time.
func (c *chunk) next(from, upTo int64) (record.Batch, error) {
	for c.at < len(c.data) && c.offset < upTo {
		b, err := c.parse(from)
		if err != nil {
			return record.Batch{}, fault(LogCorrupt, "%s at position %d: %v", c.name, c.position+int64(c.at), err)
		}
		c.at, c.offset = c.at+b.Size, b.NextOffset()
		if c.offset > from {
			return b, nil
		}
	}
	return record.Batch{}, io.EOF
}

// parse validates the batch at c.at. It does not check the CRC of a batch that the caller skips, one
// that ends at or before the offset from. That is safe: if the skipped batch has a wrong length or
// last offset, the check of the next batch fails.
func (c *chunk) parse(from int64) (b record.Batch, err error) {
	rest := c.data[c.at:]
	headerOnly := c.verified
	if headerOnly || c.offset < from {
		b.Header, err = record.ParseHeader(rest)
		headerOnly = headerOnly || b.NextOffset() <= from && b.Size < len(rest)
	}
	if !headerOnly {
		b, err = record.Parse(rest)
	}
	if err != nil {
		return b, err
	}
	b.Raw = rest[:b.Size:b.Size]
	for len(c.epochs) > 1 && c.epochs[1].Offset <= c.offset {
		c.epochs = c.epochs[1:]
	}
	switch {
	case c.verified:
	case b.BaseOffset != c.offset:
		err = fmt.Errorf("batch has base offset %d, expected %d", b.BaseOffset, c.offset)
	case len(c.epochs) > 0 && c.epochs[0].Offset <= c.offset && b.Epoch != c.epochs[0].Epoch:
		err = fmt.Errorf("batch at offset %d has epoch %d, expected %d", c.offset, b.Epoch, c.epochs[0].Epoch)
	}
	return b, err
}

// readAt reads bytes that are known to have been written, so a file that ends before them is corrupt.
func readAt(v view, buf []byte, position int64, size int) ([]byte, error) {
	data := slices.Grow(buf[:0], size)[:size]
	switch n, err := v.file.ReadAt(data, position); {
	case n == size:
		return data, nil
	case errors.Is(err, io.EOF):
		return nil, fault(LogCorrupt, "%s ends before position %d, which was written", v.name, position+int64(size))
	default:
		return nil, ioFault(fmt.Errorf("read %s at position %d: %w", v.name, position, err))
	}
}
