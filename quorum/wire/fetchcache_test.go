package wire

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCachedFetchResponseEqualsAFreshOne(t *testing.T) {
	c := clientCodec()
	var cache FetchCache
	version := int16(12)
	request := fetchRequest(c)
	response := ClientFetchResponse{HighWatermark: 7, ReadReplica: -1}
	records := []byte("first records")
	var got, want []Frame
	for i, change := range []func(){
		func() {},
		func() { version = 11 },
		func() { response.LogStart = 3 },
		func() { records = []byte("other records") },
		func() { records = records[:5] },
		func() { request.Topics = append(request.Topics, kmsg.FetchRequestTopic{Topic: "another"}) },
	} {
		change()
		for again := range 2 {
			r, err := c.Decode(frameOf(request, version))
			if err != nil {
				t.Fatal(err)
			}
			r.Correlation = int32(2*i + again)
			got = append(got, cache.Encode(c, r, &response, records))
			want = append(want, c.Encode(r, &response, Extra{Records: [][]byte{records}}))
		}
	}
	for i := range got { // compared last, because a later response must not change an earlier one
		if g, w := bytes.Join(got[i], nil), bytes.Join(want[i], nil); !bytes.Equal(g, w) {
			t.Errorf("response %d is\n%x, want\n%x", i, g, w)
		}
	}
}
