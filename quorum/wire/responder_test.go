package wire

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestMetadataTellsTheResponderWhetherItRelaysOrNot(t *testing.T) {
	c := &Codec{Self: &Introduction{Key: raft.ReplicaKey{ID: 7}}}
	var r Request
	c.decodeMetadata(&r, kmsg.NewPtrMetadataRequest())

	for _, m := range []MetadataResponse{{}, {TellsID: true}, {TellsID: true, Relays: true}} {
		resp := c.metadataResponse(&r, &m).(*kmsg.MetadataResponse)
		id, told := ResponderOf(resp)
		_, relays := RelayOf(resp)
		if told != m.TellsID || (told && id != 7) || relays != m.Relays {
			t.Errorf("%+v: got node %d, told: %t, relays: %t", m, id, told, relays)
		}
	}
}
