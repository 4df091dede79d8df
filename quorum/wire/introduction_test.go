package wire

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Two members introduce themselves when they connect. A peer that sends no introduction, such as Kafka,
// gets none.
func TestMembersIntroduceThemselves(t *testing.T) {
	who := func(id raft.NodeID) *Introduction {
		return &Introduction{ClusterID: "c", Key: raft.ReplicaKey{ID: id, DirectoryID: raft.UUID{15: byte(id)}}, Port: 9093, Fingerprint: Fingerprint{Next: int64(id % 2), CRC: uint32(id % 2 * 77)}}
	}
	for name, c := range map[string]struct{ dialer, listener, heard, told *Introduction }{
		"both of ours":            {who(1), who(2), who(1), who(2)},
		"the dialer does not say": {nil, who(2), nil, nil},
		"nor does the listener":   {who(1), nil, who(1), nil},
	} {
		request := (&Codec{ClientID: "q", Self: c.dialer}).EncodeApiVersions(HandshakeVersion, 1)
		r, err := (&Codec{Serves: Peers, Self: c.listener}).Decode(request[4:])
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if diff := cmp.Diff(c.heard, r.From); diff != "" {
			t.Errorf("%s: the listener has heard (-want +got)\n%s", name, diff)
		}
		v, err := DecodeApiVersions(HandshakeVersion, slices.Concat(r.Answer...)[4:])
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if diff := cmp.Diff(c.told, v.Peer); diff != "" {
			t.Errorf("%s: the dialer was told (-want +got)\n%s", name, diff)
		}
	}
	whole := appendIntroduction(nil, who(1))
	for n := range whole {
		if readIntroduction(whole[:n]) != nil {
			t.Errorf("%d of %d bytes are read as an introduction", n, len(whole))
		}
	}
}
