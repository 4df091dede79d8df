// Command batches writes or reads batches: batches sarama|franz-go SERVER write FILE, or batches franz-go SERVER read FROM END.
// See batches_test.go.
package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

const topic, header = "__cluster_metadata", "größe"

var server = os.Args[2]

func main() {
	if os.Args[3] == "read" {
		read(must(strconv.ParseInt(os.Args[4], 10, 64)), must(strconv.ParseInt(os.Args[5], 10, 64)))
		return
	}
	var batches [][][]byte
	for _, line := range strings.Split(strings.TrimSpace(string(must(os.ReadFile(os.Args[4])))), "\n") {
		var values [][]byte
		for _, value := range strings.Fields(line) {
			values = append(values, must(base64.StdEncoding.DecodeString(value)))
		}
		batches = append(batches, values)
	}
	write := map[string]func(int, string, [][][]byte){"sarama": writeSarama, "franz-go": writeFranz}[os.Args[1]]
	for codec, name := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		write(codec, os.Args[1]+"/"+name, batches)
	}
}

func writeSarama(codec int, key string, batches [][][]byte) {
	c := sarama.NewConfig()
	c.Version = sarama.V2_1_0_0
	c.Producer.Return.Successes = true
	c.Producer.Flush.Frequency = 20 * time.Millisecond
	c.Producer.Compression = sarama.CompressionCodec(codec)
	producer := must(sarama.NewSyncProducer([]string{server}, c))
	defer producer.Close()
	for _, values := range batches {
		var messages []*sarama.ProducerMessage
		for _, value := range values {
			messages = append(messages, &sarama.ProducerMessage{
				Topic: topic, Key: sarama.StringEncoder(key), Value: sarama.ByteEncoder(value),
				Headers: []sarama.RecordHeader{{Key: []byte(header), Value: []byte{1}}},
			})
		}
		must(0, producer.SendMessages(messages))
	}
}

func writeFranz(codec int, key string, batches [][][]byte) {
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	client := must(kgo.NewClient(kgo.SeedBrokers(server), kgo.ProducerBatchCompression(codecs[codec]), kgo.ProducerLinger(20*time.Millisecond)))
	defer client.Close()
	for _, values := range batches {
		var records []*kgo.Record
		for _, value := range values {
			records = append(records, &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Headers: []kgo.RecordHeader{{Key: header, Value: []byte{1}}}})
		}
		must(0, client.ProduceSync(context.Background(), records...).FirstErr())
	}
}

func read(next, end int64) {
	client := must(kgo.NewClient(kgo.SeedBrokers(server), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(next)}})))
	defer client.Close()
	for next < end {
		fetches := client.PollFetches(context.Background())
		for _, r := range fetches.Records() {
			fmt.Println(r.Offset, crc32.ChecksumIEEE(slices.Concat(r.Key, r.Value)))
			next = r.Offset + 1
		}
		must(0, fetches.Err())
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
