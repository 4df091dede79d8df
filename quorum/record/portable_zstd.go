package record

import (
	"errors"
	"fmt"

	"github.com/klauspost/compress/zstd"
)

// The names in this file are those of RFC 8878. Java, librdkafka and kafka-python all use libzstd, which enforces some limits
// that our decoder does not.

const zstdBlockMax = 128 << 10

// checkZstd allows a series of frames whose blocks keep libzstd's limits. src must be decodable.
func checkZstd(src []byte) error {
	for len(src) > 0 {
		var h zstd.Header
		blocks, err := h.DecodeAndStrip(src)
		if err != nil {
			return err
		}
		if h.Skippable {
			src = blocks[min(int(h.SkippableSize), len(blocks)):]
			continue
		}
		var headersOnly zstdSequences
		src, err = checkZstdFrame(h, blocks, &headersOnly)
		if err == nil && headersOnly.mayDecrement {
			_, err = checkZstdFrame(h, blocks, &zstdSequences{follow: true, recent: [3]int{1, 4, 8}})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkZstdFrame reads the blocks of the frame that has the header h, and returns the bytes after it.
func checkZstdFrame(h zstd.Header, blocks []byte, sequences *zstdSequences) ([]byte, error) {
	const rle, compressed = 1, 2 // Block_Type
	c := cursor{p: blocks}
	window := h.WindowSize
	if h.SingleSegment {
		window = h.FrameContentSize
	}
	for last := false; !last && !c.bad; {
		header := c.uint(3)
		kind, size := header>>1&3, header>>3
		last = header&1 != 0
		if size > window {
			return nil, fmt.Errorf("a block of %d bytes, expected at most the window of %d", size, window)
		}
		if kind == rle {
			size = 1
		}
		if block := c.take(int(size)); kind == compressed {
			if err := checkZstdBlock(block, sequences); err != nil {
				return nil, err
			}
		}
	}
	if h.HasCheckSum {
		c.skip(4)
	}
	if c.bad {
		return nil, errors.New("a frame is cut off")
	}
	return c.p, nil
}

// checkZstdBlock reads the two sections of a compressed block.
func checkZstdBlock(block []byte, sequences *zstdSequences) error {
	if len(block) < 3 || len(block) >= zstdBlockMax {
		return fmt.Errorf("a compressed block of %d bytes, expected 3 to %d", len(block), zstdBlockMax-1)
	}
	c := cursor{p: block}
	if err := checkZstdLiterals(&c); err != nil {
		return err
	}
	return sequences.check(&c)
}

// checkZstdLiterals reads the Literals_Section, which must not be empty.
func checkZstdLiterals(c *cursor) error {
	const raw, rle = 0, 1 // Literals_Block_Type; the other two use Huffman coding
	kind, format := c.p[0]&3, c.p[0]>>2&3
	if kind == raw || kind == rle {
		size := c.uint([...]int{1, 2, 1, 3}[format]) >> [...]int{3, 4, 3, 4}[format]
		if kind == rle {
			size = 1
		}
		c.skip(int(size))
		return nil
	}
	sizes, width := c.uint([...]int{3, 3, 4, 5}[format])>>4, [...]int{10, 10, 14, 18}[format]
	least := uint64(6) // for four streams
	if format == 0 {
		least = 1
	}
	if literals := sizes & (1<<width - 1); literals < least {
		return fmt.Errorf("%d Huffman-coded literals, expected at least %d", literals, least)
	}
	c.skip(int(sizes >> width))
	return nil
}
