package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/group"
)

func clientFrame(request kmsg.Request, version int16) []byte {
	return requestFrame(Header{Key: request.Key(), Version: version}, request)[4:]
}

func TestWhatOutlivesARequestDoesNotKeepItsFrame(t *testing.T) {
	kept, codec := []byte("kept"), &Codec{Serves: Clients, Topic: "t"}
	padded := &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{
		{Records: kept}, {Partition: 1, Records: make([]byte, 1<<20)},
	}}}}
	for _, test := range []struct {
		request kmsg.Request
		bytes   func(body any) []byte
	}{
		{
			&kmsg.JoinGroupRequest{Protocols: []kmsg.JoinGroupRequestProtocol{{Metadata: kept}}},
			func(body any) []byte { return body.(group.Join).Protocols[0].Metadata },
		},
		{
			&kmsg.SyncGroupRequest{GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberAssignment: kept}}},
			func(body any) []byte { return body.(group.Sync).Assignments[0].Assignment },
		},
		{padded, func(body any) []byte { return body.(*ProduceRequest).Records }},
	} {
		frame := clientFrame(test.request, 5)
		r, err := codec.Decode(frame)
		if err != nil {
			t.Fatal(err)
		}
		clear(frame)
		if !bytes.Equal(test.bytes(r.Body), kept) {
			t.Errorf("%T points into its frame", test.request)
		}
	}
}

func TestAFetchThatWaitsIsSmall(t *testing.T) {
	codec := &Codec{Serves: Clients, Topic: "t"}
	fetch := kmsg.NewPtrFetchRequest()
	fetch.MaxWaitMillis = 1000
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{}}}}

	const tagsAt, padding = 10, 1 << 20
	frame := clientFrame(fetch, 12)
	tag := append(binary.AppendUvarint([]byte{1, 0}, padding), make([]byte, padding)...)
	if _, err := codec.Decode(slices.Concat(frame[:tagsAt], tag, frame[tagsAt+1:])); !errors.Is(err, ErrMalformed) {
		t.Errorf("a header of 1 MiB: got %v, want a refusal", err)
	}

	fetch.Topics = append(fetch.Topics, make([]kmsg.FetchRequestTopic, 10_000)...)
	if r, err := codec.Decode(clientFrame(fetch, 12)); err != nil || r.Body.(*ClientFetchRequest).MaxWait != 0 {
		t.Errorf("a Fetch of 10,000 topics waits, or fails: %v", err)
	}
}
