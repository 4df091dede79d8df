package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// fetchInParts is all that a member has sent for one Fetch.
type fetchInParts struct {
	parts     []string // the keys of each
	partBytes int      // the size of their frames
	last      string   // the keys of the response that has ended the Fetch
	took      time.Duration
}

// startFetch sends a Table's Fetch that may wait for four seconds. The channel gets the result.
func (k *kafkaConn) startFetch(offset int64, f wire.Filter) <-chan fetchInParts {
	request := tableFetch(offset, -1, f)
	request.MaxWaitMillis = 4000
	_, _ = k.conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1))

	result, began := make(chan fetchInParts, 1), time.Now()
	go func() {
		defer close(result)
		var got fetchInParts
		for {
			frame, err := transport.ReadFrame(k.in)
			if err != nil {
				k.t.Errorf("after the parts %q: %v", got.parts, err)
				return
			}
			if correlation, _ := wire.ReadCorrelation(frame); correlation != wire.PartCorrelation {
				got.last, got.took = keysOfResponse(k.t, frame), time.Since(began)
				result <- got
				return
			}
			got.parts = append(got.parts, keysOfResponse(k.t, frame))
			got.partBytes += 4 + len(frame)
		}
	}()
	time.Sleep(10 * time.Millisecond) // until the Fetch waits
	return result
}

func keysOfResponse(t testing.TB, frame []byte) string {
	response := kmsg.FetchResponse{Version: 12}
	if err := response.ReadFrom(frame[5:]); err != nil { // after the correlation id and tags
		t.Error(err)
		return ""
	}

	var keys []string
	for b, err := range record.All(response.Topics[0].Partitions[0].RecordBatches) {
		if err != nil {
			t.Error(err)
			break
		}
		for r, err := range b.Records() {
			if err != nil {
				t.Error(err)
			} else if !b.IsControl() {
				keys = append(keys, string(r.Key))
			}
		}
	}
	return strings.Join(keys, " ")
}

// appendApart appends each key in a commit of its own, and lets the readers get it.
func (c *cluster) appendApart(writer *kgo.Client, valueBytes int, keys ...string) {
	for _, key := range keys {
		c.append(writer, keyed(key, strings.Repeat("x", valueBytes)))
		time.Sleep(20 * time.Millisecond)
	}
}

func TestOnlyAPatientFetchThatAsksGetsParts(t *testing.T) {
	for name, test := range map[string]struct {
		filter wire.Filter
		parts  []string
		last   string
	}{
		"with a prefix":       {filter: wire.Filter{Prefix: "a/", InParts: true}, parts: []string{"a/1", "a/2"}},
		"without a prefix":    {filter: wire.Filter{InParts: true}, parts: []string{"a/1", "b/1", "a/2"}},
		"without the flag":    {filter: wire.Filter{Prefix: "a/"}, last: "a/1"},
		"without both":        {filter: wire.Filter{}, last: "a/1"},
		"a caller is waiting": {filter: wire.Filter{Prefix: "a/", InParts: true, Eager: true}, last: "a/1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, 0)
				m, writer := c.leader(), c.appender(nil)
				c.appendApart(writer, 1, "first")

				fetch := requester{}.open(c, m.Listeners[config.Client]).startFetch(c.topicEnd(m), test.filter)
				c.appendApart(writer, 1, "a/1", "b/1", "a/2")
				got := <-fetch
				if !slices.Equal(got.parts, test.parts) || got.last != test.last {
					t.Errorf("got the parts %q and then %q, want %q and %q", got.parts, got.last, test.parts, test.last)
				}
				if got.took > 4010*time.Millisecond {
					t.Errorf("the Fetch took %v, and has asked for at most 4 s", got.took)
				}
			})
		})
	}
}

func TestThePartsOfAFetchHaveAtMost16KiB(t *testing.T) {
	for valueBytes, wantParts := range map[int]int{1: 16, 3000: 5, 16_000: 1, 16_300: 0, 100_000: 0} {
		t.Run(fmt.Sprint("values of ", valueBytes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, 0)
				m, writer := c.leader(), c.appender(nil)
				c.appendApart(writer, 1, "first")
				var keys []string
				for i := range wantParts + 1 {
					keys = append(keys, fmt.Sprint(i))
				}

				fetch := requester{}.open(c, m.Listeners[config.Client]).startFetch(c.topicEnd(m), wire.Filter{InParts: true})
				c.appendApart(writer, valueBytes, keys...)
				got := <-fetch
				if !slices.Equal(got.parts, keys[:wantParts]) || got.last != keys[wantParts] || got.partBytes > 16<<10 {
					t.Errorf("got the parts %q in %d bytes, and then %q; want %d parts and the next key",
						got.parts, got.partBytes, got.last, wantParts)
				}
			})
		})
	}
}

func TestAReaderThatIsBehindGetsNoPart(t *testing.T) {
	for _, prefix := range []string{"a/", ""} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, 0)
			m, writer := c.leader(), c.appender(nil)
			c.appendApart(writer, 1, "a/small")
			c.appendApart(writer, 600_000, "b/1", "b/2")
			c.appendApart(writer, 600_000, "a/large")

			got := <-requester{}.open(c, m.Listeners[config.Client]).startFetch(0, wire.Filter{Prefix: prefix, InParts: true})
			if len(got.parts) > 0 || !strings.HasPrefix(got.last, "a/small") {
				t.Errorf("the prefix %q got the parts %q and then %q, want a response with a/small", prefix, got.parts, got.last)
			}
		})
	}
}

func TestNoPartFollowsAChangeOfTheAccessFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m, writer := c.leader(), c.appender(k)
		c.appendApart(writer, 1, "first")
		reader := requester{tls: k.tls(identity.Name{}), user: "read"}.open(c, m.Listeners[config.Client])
		k.rotate("admin", "second")
		k.reload(c, m) // the member's next look at its files is a whole interval away

		fetch := reader.startFetch(c.topicEnd(m), wire.Filter{InParts: true})
		c.appendApart(writer, 1, "before")
		k.rotate("admin", "third") // this closes no connection of the reader
		k.reload(c, m)
		c.appendApart(writer, 1, "after", "later")

		if got := <-fetch; !slices.Equal(got.parts, []string{"before"}) || got.last != "after" {
			t.Errorf("got the parts %q and then %q, want the Fetch to end with the first record after the change", got.parts, got.last)
		}
	})
}
