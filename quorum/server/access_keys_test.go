package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestWritePrefixConfinesAUser(t *testing.T) {
	for _, mode := range []string{"keyed", "opaque"} {
		t.Run(mode, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testWritePrefix(t, mode) })
		})
	}
}

func testWritePrefix(t *testing.T, mode string) {
	c, k := newSecureCluster(t, 1, 0, "topic.mode="+mode)
	m := c.leader()
	producers := map[string]*kgo.Client{}
	for name, codec := range map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	} {
		producers[name] = c.client(c.withTLS(k.tls(identity.Name{})), login("append", "append"), kgo.ProducerBatchCompression(codec), kgo.ManualFlushing())
	}
	// write sends one batch, and returns the error of its first record.
	write := func(producer *kgo.Client, keys ...[]byte) error {
		results := make([]error, len(keys))
		for i, key := range keys {
			r := &kgo.Record{Key: key, Value: make([]byte, 1000)} // large enough to be compressed
			producer.Produce(t.Context(), r, func(_ *kgo.Record, err error) { results[i] = err })
		}
		return errors.Join(producer.Flush(t.Context()), results[0])
	}
	for codec, producer := range producers { // the prefix will also apply to these open connections
		if err := write(producer, []byte("other")); err != nil {
			t.Fatalf("%s: %v", codec, err)
		}
	}
	account := k.access.Users["append"]
	account.WritePrefix = "team,a/"
	k.access.Users["append"] = account
	k.reload(c, m)

	own, rejected := []byte("team,a/k"), 0
	for codec, producer := range producers {
		for _, foreign := range [][]byte{[]byte("team,b/k"), []byte("team"), []byte("my-team,a/k"), {}, nil} {
			end := c.status(m).LogEndOffset
			if err := write(producer, own, foreign, own); !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Errorf("%s: a batch with the key %q: got %v, want an authorization error", codec, foreign, err)
			}
			rejected++
			if err := write(producer, own, []byte("team,a/")); err != nil {
				t.Errorf("%s: the next batch: %v", codec, err)
			}
			synctest.Wait()
			if got := c.status(m).LogEndOffset - end; got != 2 {
				t.Errorf("%s: the log grew by %d records, want only the 2 of the allowed batch", codec, got)
			}
		}
	}
	lines := m.logs.with("Rejected a write outside")
	if len(lines) != rejected || c.metric(m, "quorum_refused_callers_total") != float64(rejected) {
		t.Errorf("%d batches were rejected, and %d logged", rejected, len(lines))
	}
	for _, line := range lines {
		if !strings.Contains(line, "user=user:append") || !strings.Contains(line, "record 1 ") || strings.Contains(line, "/k") {
			t.Errorf("logged %s, want the user and the record's position, but no key", line)
		}
	}
}

func TestAuditLogNamesTheAuthorOfAnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		for _, user := range []string{"append", "admin"} {
			producer := c.client(c.withTLS(k.tls(identity.Name{})), login(user, user))
			first, err := producer.ProduceSync(t.Context(), kgo.KeyStringRecord("hidden", "1"), kgo.KeyStringRecord("hidden", "2")).First()
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			lines := m.logs.with(fmt.Sprintf("offset=%d records=2", first.Offset))
			if len(lines) != 2 || !strings.Contains(lines[1], `"Committed a write" user=user:`+user) || strings.Contains(lines[0]+lines[1], "hidden") {
				t.Errorf("logged %q, want the append and the commit with the user %s and no key", lines, user)
			}
		}
	})
}

func TestAuditLogNamesOneAuthorOfEachStoredBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 3, 0)
		m := c.leader()
		send := func(user string, batch []byte, timeoutMillis int32) kmsg.ProduceResponseTopicPartition {
			request := produce(batch, -1)
			request.(pinned).Request.(*kmsg.ProduceRequest).TimeoutMillis = timeoutMillis
			producer := c.client(c.withTLS(k.tls(identity.Name{})), login(user, user))
			response, err := producer.Broker(int(m.ID)).Request(t.Context(), request)
			if err != nil {
				t.Fatal(err)
			}
			return response.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		}
		wantLines := func(what string, offset int64, messages ...string) {
			t.Helper()
			synctest.Wait()
			lines := m.logs.with(fmt.Sprintf(" offset=%d records=1 epoch=", offset))
			ok := slices.EqualFunc(lines, messages, func(line, message string) bool { return strings.Contains(line, message+` a write" user=user:append`) })
			if !ok {
				t.Errorf("%s: logged %q, want %q by the user append", what, lines, messages)
			}
		}

		first := send("append", build(t, 77, 0, 0, 1), 5000)
		if again := send("admin", build(t, 77, 0, 0, 1), 5000); again.BaseOffset != first.BaseOffset {
			t.Fatalf("the duplicate got %+v", again)
		}
		wantLines("a duplicate", first.BaseOffset, "Appended", "Committed")

		for _, follower := range c.others(m) {
			c.killMember(follower)
		}
		if late := send("append", build(t, -1, -1, -1, 1), 100); raft.ErrorCode(late.ErrorCode) != raft.RequestTimedOut {
			t.Fatalf("without a majority the write got %+v", late)
		}
		wantLines("before the commit", first.BaseOffset+1, "Appended")
		c.start(c.others(m)[0])
		c.await("the commit", func() bool { return c.status(m).HighWatermark > first.BaseOffset+1 })
		wantLines("after a timeout", first.BaseOffset+1, "Appended", "Committed")
	})
}
