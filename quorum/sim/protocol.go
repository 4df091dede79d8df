package sim

import (
	"bytes"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// release is the software release that a member simulates, which decides the newest request versions
// that it supports. Fields that an old version lacks are lost in encoding, as with an older Kafka peer
// or during an upgrade.
type release int

const (
	kip595  release = iota // Kafka before 3.9: no directory ids, no endpoints in answers; static voters only
	kip853                 // Kafka 3.9: adds dynamic voters
	kip996                 // Kafka 4.0: adds pre-vote
	kip1166                // Kafka 4.1: adds the high watermark to Fetch requests
	ours                   // this project: like kip1166, and members identify themselves when they connect
)

// version returns the newest version of a request in a release, or false if the release lacks the
// request.
func (r release) version(key int16) (int16, bool) {
	switch key {
	case wire.Vote:
		return [...]int16{0, 1, 2, 2, 2}[r], true
	case wire.Fetch:
		return [...]int16{16, 17, 17, 18, 18}[r], true
	case wire.BeginQuorumEpoch, wire.EndQuorumEpoch:
		return min(int16(r), 1), true
	case wire.FetchSnapshot:
		return min(int16(r), 1), true
	case wire.UpdateRaftVoter, wire.RemoveRaftVoter:
		return 0, r >= kip853
	case wire.AddRaftVoter:
		return min(int16(r/kip1166), 1), r >= kip853
	}
	return 0, false
}

// introduced returns the identity that m presents in the connection handshake with the member to. It
// is nil unless both support that handshake. A member that has connected to itself always recognizes
// itself.
func (m *member) introduced(to *member) *raft.Peer {
	if min(m.release, to.release) < ours && (m != to || m.w.plan.release < ours) {
		return nil
	}
	return m.self
}

// spoken holds a request that went through Kafka's wire encoding, and its codec. Both are needed to
// encode the response.
type spoken struct {
	codec   *wire.Codec
	request *wire.Request
}

func (m *member) codec() *wire.Codec {
	return &wire.Codec{
		Serves: wire.Peers, Listener: listener, ClusterID: clusterID, Topic: storage.DefaultTopic, TopicID: storage.DefaultTopicID,
		ClientID: "sim", KRaft: &raft.VersionRange{Max: 1},
	}
}

// encodeRequest encodes and decodes a request in the newest version that both members support. It returns nil
// if no common version can carry the request.
func (m *member) encodeRequest(to *member, r raft.Request) (raft.Request, *spoken) {
	version, ok := min(m.release, to.release).version(wire.KeyOf(r))
	if !ok {
		return nil, nil
	}
	c := m.codec()
	var tag *wire.FetchTag
	if f, ok := r.(raft.FetchRequest); ok {
		tag = &wire.FetchTag{BelowReserve: f.BelowReserve, Repaired: f.Repaired}
	}
	frame, err := c.EncodeRequest(version, 1, r, tag)
	if err != nil {
		return nil, nil
	}
	request, err := c.Decode(frame[4:])
	if err != nil {
		m.w.violate("NoIllegalState", "%s in version %d is not read again: %v", describe(r), version, err)
		return nil, nil
	}
	body, ok := request.Body.(raft.Request)
	if !ok {
		m.w.violate("NoIllegalState", "%s in version %d becomes a %T", describe(r), version, request.Body)
		return nil, nil
	}
	return body, &spoken{c, request}
}

// answer passes a response through the wire encoding, and returns what the requester would decode.
func (s *spoken) answer(w *world, result any) any {
	var records []byte
	switch r := result.(type) {
	case replica.FetchResult:
		result, records = r.FetchResponse, r.Records
	case replica.SnapshotResult:
		result, records = r.FetchSnapshotResponse, r.Data
	}
	frame := bytes.Join(s.codec.Encode(s.request, result, wire.Extra{Records: [][]byte{records}}), nil)
	reply, err := s.codec.DecodeResponse(s.request.Header, frame[4:])
	if err != nil {
		w.violate("NoIllegalState", "answer %s to %v is not read again: %v", describe(result), s.request.Header, err)
		return result
	}
	if f, ok := reply.Response.(raft.FetchResponse); ok {
		return replica.FetchResult{FetchResponse: f, Records: slices.Clone(reply.Records)}
	}
	if f, ok := reply.Response.(raft.FetchSnapshotResponse); ok {
		return replica.SnapshotResult{FetchSnapshotResponse: f, Data: slices.Clone(reply.Records)}
	}
	return reply.Response
}
