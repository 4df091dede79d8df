package batchforms

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// Generator makes random forms. They come from an encoder or from the format's grammar, and most have a few changed bytes.
// Many are therefore corrupt.
type Generator struct {
	rng     *rand.Rand
	deflate []*flate.Writer
	zstd    []*zstd.Encoder
	unzstd  *zstd.Decoder
}

// NewGenerator returns a Generator whose forms depend only on rng.
func NewGenerator(rng *rand.Rand) *Generator {
	g := &Generator{rng: rng, unzstd: must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(record.MaxSize)))}
	for _, level := range []int{flate.HuffmanOnly, flate.BestSpeed, flate.BestCompression} {
		g.deflate = append(g.deflate, must(flate.NewWriter(nil, level)))
	}
	for _, level := range []zstd.EncoderLevel{zstd.SpeedFastest, zstd.SpeedBetterCompression} {
		for _, window := range []int{1 << 10, 1 << 17} {
			g.zstd = append(g.zstd, must(zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithWindowSize(window),
				zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(1), zstd.WithAllLitEntropyCompression(true))))
		}
	}
	return g
}

// Next returns a form with the given codec.
func (g *Generator) Next(codec record.Codec) Form {
	body := [...]func() []byte{g.plain, g.gzip, g.snappy, g.lz4, g.zstdFrames}[codec]()
	if g.rng.IntN(3) == 0 {
		body = g.mutate(body)
	}
	return form(fmt.Sprintf("random, %.300x", body), codec, body)
}

// Text returns about size bytes that compress like JSON.
func Text(rng *rand.Rand, size int) (text []byte) {
	for len(text) < size {
		text = fmt.Appendf(text, `{"%s":%d},`, pick(rng, "flag", "route", "weight", "enabled", "a"), rng.IntN(1<<rng.IntN(20)))
	}
	return text
}

func pick[T any](rng *rand.Rand, among ...T) T { return among[rng.IntN(len(among))] }

// size returns a number from 1 to 1<<maxLog, more often a small one.
func (g *Generator) size(maxLog int) int { return 1 + g.rng.IntN(1<<g.rng.IntN(maxLog+1)) }

// mutate changes up to three bytes, more often near the ends, where the headers are.
func (g *Generator) mutate(p []byte) []byte {
	p = slices.Clone(p)
	for range min(g.rng.IntN(4), len(p)) {
		near := g.rng.IntN(min(len(p), 40))
		at := pick(g.rng, g.rng.IntN(len(p)), near, len(p)-1-near)
		switch g.rng.IntN(8) {
		case 0:
			p = slices.Insert(p, at+1, byte(g.rng.IntN(256)))
		case 1:
			p = p[:at+1]
		case 2, 3:
			p[at] = pick(g.rng, 0, 0x80, 0xff, p[at]+1, p[at]-1, byte(g.rng.IntN(256)))
		default:
			p[at] ^= 1 << g.rng.IntN(8)
		}
	}
	return p
}

func (g *Generator) plain() []byte {
	f := fields{
		attributes: pick(g.rng, 0, byte(g.rng.IntN(256))), width: g.rng.IntN(8), value: Text(g.rng, g.size(6)),
		timestamp: varint(int64(g.rng.Uint64())>>g.rng.IntN(64), g.rng.IntN(11)),
	}
	for range g.rng.IntN(3) {
		f.headers = append(f.headers, string(g.mutate([]byte(pick(g.rng, "name", "ö\u0800\ud7ff", "\U0010ffff")))))
	}
	return f.encode()
}

func (g *Generator) gzip() []byte {
	var buf bytes.Buffer
	w := pick(g.rng, g.deflate...)
	w.Reset(&buf)
	for range 1 + g.rng.IntN(2) {
		must(w.Write(Text(g.rng, g.size(11))))
		must(0, w.Flush())
	}
	blocks := g.mutate(buf.Bytes())
	value, _ := io.ReadAll(flate.NewReader(bytes.NewReader(slices.Concat(blocks, deflateStored(1, nil))))) // corrupt forms are wanted too
	return gzipAround(value, blocks)
}

func (g *Generator) snappy() []byte {
	var elements []byte
	size := 0
	for range g.size(4) {
		literals, lengthSize := g.size(8), g.rng.IntN(5)
		if lengthSize == 0 {
			literals = min(literals, 60)
			elements = append(elements, byte(literals-1)<<2)
		} else {
			elements = append(append(elements, byte(59+lengthSize)<<2), le.AppendUint32(nil, uint32(literals-1))[:lengthSize]...)
		}
		elements = append(elements, letters(literals)...)
		size += literals

		offset, length := uint32(g.rng.IntN(size+1)), 4+g.rng.IntN(5)
		elements = append(elements, pick(g.rng,
			[]byte{byte(offset>>8)<<5 | byte(length-4)<<2 | 1, byte(offset)},
			le.AppendUint16([]byte{byte(length-1)<<2 | 2}, uint16(offset)),
			le.AppendUint32([]byte{byte(length-1)<<2 | 3}, offset))...)
		size += length
	}
	block := snappyAround(size, elements)
	return pick(g.rng, block, xerial(1, block), xerial(g.rng.Uint32(), []byte{0}, block, []byte{0}))
}

func (g *Generator) lz4() []byte {
	var sequences []sequence
	size := 0
	for range g.rng.IntN(6) {
		s := sequence{literals: g.size(9) - min(size, 1), match: 3 + g.size(9)}
		s.offset = 1 + g.rng.IntN(size+s.literals)
		sequences = append(sequences, s)
		size += s.literals + s.match
	}
	if size > 0 && g.rng.IntN(50) == 0 { // nearly fill the decoder's buffer, at whose end it has stricter rules
		sequences = append(sequences, sequence{offset: 1, match: 64<<10 - size - g.rng.IntN(30)}, sequence{g.rng.IntN(3), 1, 4})
	}
	block := g.mutate(lz4Block(sequences, g.rng.IntN(20)-1))
	size, _ = lz4.UncompressBlock(block, make([]byte, 65<<10)) // corrupt forms are wanted too
	return lz4Around(max(size, 0), block)
}

func (g *Generator) zstdFrames() []byte {
	frame := pick(g.rng, g.zstd...).EncodeAll(Text(g.rng, g.size(13)), nil)
	if g.rng.IntN(5) == 0 {
		blocks := []zstdBlock{zstdRaw16}
		for range g.size(3) {
			blocks = append(blocks, zstdMatch(byte(g.size(3))))
		}
		frame = zstdBlocks(blocks...)
	}
	frame = g.mutate(frame)
	value, _ := g.unzstd.DecodeAll(frame, nil) // corrupt forms are wanted too
	return zstdAround(len(value), frame)
}
