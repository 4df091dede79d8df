package main

import (
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"
)

// codecs are those of franz-go's producer, by the name in a workload.
var codecs = map[string]kgo.CompressionCodec{
	"": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// compressedScenarios show what it costs the leader to decompress and validate batches.
func compressedScenarios() (all []scenario) {
	for _, codec := range []string{"gzip", "snappy", "lz4", "zstd"} {
		w := usual(16, 64)
		w.codec = codec
		all = append(all, scenario{
			"compressed=" + codec, "16 writers, 64 values a batch, " + codec, onlyOurs,
			stage{workload: w}.then(commits),
			[]row{show(rate), show(p50), show(cpu)},
		})
	}
	return all
}

// values returns the concatenated values of one append: noise, or JSON if the producer compresses.
func (w workload) values() []byte {
	size := w.batch * w.valueBytes
	if w.codec == "" {
		return randomBytes(size)
	}
	var text []byte
	for names := []string{"flag", "route", "weight", "enabled"}; len(text) < size; {
		text = fmt.Appendf(text, `{"%s":%d},`, names[rand.N(len(names))], rand.N(1<<rand.N(20)))
	}
	return text[:size]
}
