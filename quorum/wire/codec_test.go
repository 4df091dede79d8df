package wire

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func apiVersionsRequest(name, version string) *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = name, version
	return req
}

// From version 3 on, clients send their software name and version, which must follow Kafka's rule.
func TestApiVersionsOfBadSoftware(t *testing.T) {
	for _, c := range []struct {
		name, version string
		code          raft.ErrorCode
	}{
		{"apache-kafka-java", "4.1.0", raft.NoError},
		{"kgo", "v1.19.5", raft.NoError},
		{"a", "1", raft.NoError},
		{"", "1", raft.InvalidRequest},
		{"kgo", "", raft.InvalidRequest},
		{"-kgo", "1", raft.InvalidRequest},
		{"kgo.", "1", raft.InvalidRequest},
		{"k go", "1", raft.InvalidRequest},
		{"kgo", "1\n", raft.InvalidRequest},
		{"kgö", "1", raft.InvalidRequest},
	} {
		for version := range int16(5) {
			want := c.code
			if version < 3 {
				want = raft.NoError // these versions have no such field
			}
			_, resp := answer(t, peerCodec(), apiVersionsRequest(c.name, c.version), version, nil, Extra{})
			got := resp.(*kmsg.ApiVersionsResponse)
			if raft.ErrorCode(got.ErrorCode) != want || len(got.ApiKeys) > 0 != (want == raft.NoError) {
				t.Errorf("%q %q in version %d: error %d with %d keys, want error %d", c.name, c.version, version, got.ErrorCode, len(got.ApiKeys), want)
			}
		}
	}
}

func TestApiVersions(t *testing.T) {
	for _, c := range []*Codec{peerCodec(), clientCodec()} {
		c.Features = func() Features { return Features{KRaftVersion: 1, Epoch: 3} }
		versions(t, c.Serves, ApiVersions, func(t *testing.T, version int16) {
			_, resp := answer(t, c, apiVersionsRequest("test", "1"), version, nil, Extra{})
			got := resp.(*kmsg.ApiVersionsResponse)
			if len(got.ApiKeys) != len(offers[c.Serves]) {
				t.Errorf("%d keys", len(got.ApiKeys))
			}
			// A feature that starts at 0 crashes clients of versions below 4 (KAFKA-17011).
			supports := func(name string) bool {
				return slices.ContainsFunc(got.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == name })
			}
			if shown := supports(conditionsFeature); shown != (version >= 3 && c.Serves == Clients) {
				t.Errorf("%s shown: %v", conditionsFeature, shown)
			}
			if shown := supports(kraftVersion); shown != (version >= 4) {
				t.Errorf("kraft.version shown: %v", shown)
			}
			if version >= 3 && (got.FinalizedFeaturesEpoch != 3 || len(got.FinalizedFeatures) != 1 || got.FinalizedFeatures[0].MaxVersionLevel != 1) {
				t.Errorf("finalized %+v", got)
			}
		})
	}
}

// TestApiVersionsOfAnObserverOnly: without kraft.version no leader can make it a voter.
func TestApiVersionsOfAnObserverOnly(t *testing.T) {
	c := peerCodec()
	c.KRaft = nil
	_, resp := answer(t, c, apiVersionsRequest("test", "1"), 4, nil, Extra{})
	if got := resp.(*kmsg.ApiVersionsResponse); len(got.SupportedFeatures) != 0 || got.FinalizedFeaturesEpoch != -1 {
		t.Errorf("features %+v", got)
	}
}

// An unknown version gets a response in version 0, so that the peer can retry with a supported one.
func TestApiVersionsTooHigh(t *testing.T) {
	for _, c := range []*Codec{peerCodec(), clientCodec()} {
		frame := frameOf(kmsg.NewPtrApiVersionsRequest(), 5)
		frame[3] = 99
		r, err := c.Decode(frame)
		if err != nil {
			t.Fatal(err)
		}
		_, err = DecodeApiVersions(99, slices.Concat(r.Answer...)[4:])
		offered, _ := c.Serves.find(ApiVersions)
		if err == nil || err.Error() != (&TooHighError{offered.Max}).Error() {
			t.Errorf("got %v", err)
		}
	}
}

// An unsupported request closes the connection, with an error that says why.
func TestNotServed(t *testing.T) {
	for _, test := range []struct {
		codec *Codec
		frame []byte
		want  string
	}{
		{clientCodec(), frameOf(kmsg.NewPtrVoteRequest(), 2), "request with key 52 (Vote) is not served by listener CLIENT"},
		{peerCodec(), frameOf(kmsg.NewPtrProduceRequest(), 9), "request with key 0 (Produce) is not served by listener CONTROLLER"},
		{clientCodec(), frameOf(kmsg.NewPtrFetchSnapshotRequest(), 1), "request with key 59 (FetchSnapshot) is not served by listener CLIENT"},
		{peerCodec(), frameOf(kmsg.NewPtrFetchRequest(), 12), "Fetch v12 is not served by listener CONTROLLER: versions 13 to 18 are"},
		{peerCodec(), []byte{0x7f, 0xff, 0, 0, 0, 0, 0, 1, 0xff, 0xff}, "request with key 32767 (Unknown) is not served by listener CONTROLLER"},
		{peerCodec(), []byte{0, 1}, "malformed message: 2 bytes are too few for a request header"},
		{peerCodec(), []byte{0, 18, 0, 0, 0, 0, 0, 1, 0x7f, 0xff}, "malformed message: ApiVersions v0: client id of 32767 bytes in 0"},
		{peerCodec(), append(frameOf(kmsg.NewPtrVoteRequest(), 2), make([]byte, maxSmall)...), "malformed message: Vote v2: body of"},
	} {
		_, err := test.codec.Decode(test.frame)
		if err == nil || !strings.HasPrefix(err.Error(), test.want) {
			t.Errorf("got %v, want %s", err, test.want)
		}
	}
}

// TestAnotherTopic: a peer of another quorum gets a top-level error, and the wrong cluster id comes first.
func TestAnotherTopic(t *testing.T) {
	c := peerCodec()
	stranger := peerCodec()
	stranger.Topic, stranger.TopicID = "__raft_performance_test", d1
	clusterA, other := "clusterA", "other"
	for _, cluster := range []*string{&clusterA, &other, nil} {
		want := raft.InvalidRequest
		if cluster == &other {
			want = raft.InconsistentClusterID
		}
		for _, r := range []raft.Request{
			raft.VoteRequest{ClusterID: cluster},
			raft.BeginQuorumEpochRequest{ClusterID: cluster},
			raft.EndQuorumEpochRequest{ClusterID: cluster},
			raft.FetchRequest{ClusterID: cluster},
		} {
			_, version := carries(r)
			frame, err := stranger.EncodeRequest(version, 1, r, nil)
			if err != nil {
				t.Fatal(err)
			}
			in, err := c.Decode(frame[4:])
			if err != nil {
				t.Fatal(err)
			}
			reply, err := c.DecodeResponse(in.Header, slices.Concat(in.Answer...)[4:])
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(topLevel(in.Key, want), reply.Response); diff != "" {
				t.Errorf("%T (-want +got)\n%s", r, diff)
			}
		}
	}
}

// A request is never sent in a version that lacks a field which it needs.
func TestVersionFor(t *testing.T) {
	peer := Versions{ranges: map[int16]Range{Vote: {0, 1}, Fetch: {4, 12}, AddRaftVoter: {0, 0}, BeginQuorumEpoch: {0, 9}}}
	for _, test := range []struct {
		request raft.Request
		version int16
		ok      bool
	}{
		{raft.VoteRequest{}, 1, true},
		{raft.VoteRequest{PreVote: true}, 0, false},
		{raft.FetchRequest{}, 0, false}, // by name only
		{raft.AddRaftVoterRequest{AckWhenCommitted: true}, 0, true},
		{raft.AddRaftVoterRequest{}, 0, false},
		{raft.BeginQuorumEpochRequest{}, 1, true},
		{raft.UpdateRaftVoterRequest{}, 0, false}, // not offered at all
	} {
		version, ok := peer.VersionFor(test.request)
		if ok != test.ok || ok && version != test.version {
			t.Errorf("%+v: %d %v, want %d %v", test.request, version, ok, test.version, test.ok)
		}
	}
	if _, err := peerCodec().EncodeRequest(1, 1, raft.VoteRequest{PreVote: true}, nil); err == nil {
		t.Error("a pre-vote was encoded without saying that it is one")
	}
}

// Version 0 has no AckWhenCommitted, and implies it (KIP-1186). A request without a cluster id, as
// Kafka's tools send it, is passed on to the core.
func TestAddRaftVoterVersion0(t *testing.T) {
	c := peerCodec()
	sent := raft.AddRaftVoterRequest{Voter: raft.ReplicaKey{ID: 3, DirectoryID: d2}, Endpoints: q1, AckWhenCommitted: true}
	frame, err := c.EncodeRequest(0, 1, sent, nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := c.Decode(frame[4:])
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(sent, got.Body); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
