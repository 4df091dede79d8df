package wire

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
)

// FetchCache encodes responses to consumers. After a commit, all consumers that follow the log get the same response
// except for its correlation id, so the cache keeps the latest one. It is safe for concurrent use.
type FetchCache struct{ last atomic.Pointer[encodedFetch] }

type encodedFetch struct {
	version  int16
	topics   []topicEcho
	response ClientFetchResponse
	records  []byte
	frame    Frame
}

// correlationAt is the position of the correlation id in a response frame.
const correlationAt = 4

// Encode is like Codec.Encode for a consumer's Fetch. records must not be empty, and must never be modified: the cache
// recognizes them by their address.
func (f *FetchCache) Encode(c *Codec, r *Request, response *ClientFetchResponse, records []byte) Frame {
	last := f.last.Load()
	sameRecords := last != nil && len(last.records) == len(records) && &last.records[0] == &records[0]
	if !sameRecords || last.version != r.Version || last.response != *response || !slices.EqualFunc(last.topics, r.topics, topicEcho.equal) {
		last = &encodedFetch{r.Version, r.topics, *response, records, c.encodeClientFetch(r, response, [][]byte{records}, 0)}
		f.last.Store(last)
	}
	frame := slices.Clone(last.frame)
	frame[0] = slices.Clone(frame[0])
	binary.BigEndian.PutUint32(frame[0][correlationAt:], uint32(r.Correlation))
	return frame
}

func (t topicEcho) equal(other topicEcho) bool {
	return t.name == other.name && t.id == other.id && slices.Equal(t.partitions, other.partitions)
}
