package record

import (
	"errors"
	"fmt"
)

// The LZ4 frame format.
const (
	lz4Magic = 0x184d2204

	lz4Independent     = 0x20 // flags of a frame
	lz4BlockChecksum   = 0x10
	lz4ContentSize     = 0x08
	lz4ContentChecksum = 0x04

	lz4Uncompressed = 1 << 31 // in the size of a block
)

// checkLZ4 allows exactly one frame of independent blocks, none of which is empty. Java reads no other. src must be decodable,
// so the checksums and reserved bits are already checked.
func checkLZ4(src []byte) error {
	c := cursor{p: src}
	if magic := c.uint(4); magic != lz4Magic {
		return fmt.Errorf("magic %#x, expected a standard frame", magic)
	}
	flags := c.uint(1)
	if flags&lz4Independent == 0 {
		return errors.New("expected independent blocks, but they are linked")
	}
	skipIf := func(flag uint64, size int) {
		if flags&flag != 0 {
			c.skip(size)
		}
	}
	c.skip(2) // the maximum block size and the header's checksum
	skipIf(lz4ContentSize, 8)
	for size := c.uint(4); size != 0; size = c.uint(4) {
		block := c.take(int(size &^ lz4Uncompressed))
		if len(block) == 0 {
			return errLZ4Empty
		}
		if size&lz4Uncompressed == 0 {
			if err := checkLZ4Block(block); err != nil {
				return err
			}
		}
		skipIf(lz4BlockChecksum, 4)
	}
	skipIf(lz4ContentChecksum, 4)
	if c.bad || len(c.p) > 0 {
		return fmt.Errorf("expected one complete frame, but %d bytes follow it", len(c.p))
	}
	return nil
}

var (
	errLZ4Empty = errors.New("a block is empty")
	errLZ4End   = errors.New("expected a block to end with 5 literals, and its last match to start 12 bytes before the end")
)

// checkLZ4Block applies the "end of block conditions" of the LZ4 block format. The reference decoder relies on them, and ours
// does not.
func checkLZ4Block(block []byte) error {
	const minMatch, lastLiterals, lastMatchDistance = 4, 5, 12
	for at, match := 0, 0; at < len(block); {
		token := block[at]
		var literals int
		literals, at = lz4Length(block, at+1, token>>4)
		at += literals
		if at < len(block) {
			match, at = lz4Length(block, at+2, token&15) // after the match's offset
			match += minMatch
			continue
		}
		switch {
		case match == 0 && literals == 0:
			return errLZ4Empty
		case match > 0 && (literals < lastLiterals || match+literals < lastMatchDistance):
			return errLZ4End
		}
		return nil
	}
	return errLZ4End
}

// lz4Length returns the length that begins with four bits of a token and may continue at block[at], and the position after it.
func lz4Length(block []byte, at int, nibble byte) (length, next int) {
	length = int(nibble)
	for more := nibble == 15; more && at < len(block); at++ {
		length += int(block[at])
		more = block[at] == 255
	}
	return length, at
}
