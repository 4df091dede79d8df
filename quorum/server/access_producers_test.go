package server

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestAProducerIDBelongsToItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 3, 1)
		leader := c.leader()
		as := func(user string, opts ...kgo.Opt) *kgo.Client {
			return c.client(append(opts, c.withTLS(k.tls(identity.Name{})), login(user, user))...)
		}
		ask := func(by *kgo.Client, m *testMember, request kmsg.Request) kmsg.Response {
			response, err := by.Broker(int(m.ID)).RetriableRequest(t.Context(), request)
			if err != nil {
				t.Fatal(err)
			}
			return response
		}
		send := func(by *kgo.Client, id int64, epoch int16, sequence int32) (int64, error) {
			p := ask(by, leader, produce(build(t, id, epoch, sequence, 1), -1)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			return p.BaseOffset, code(p.ErrorCode)
		}
		owner := as("append")
		others := map[*kgo.Client]error{
			as("admin"): kerr.TopicAuthorizationFailed,
			as("admin", kgo.ClientID(wire.OwnClientID)): kerr.OutOfOrderSequenceNumber,
		}

		issued := map[int64]bool{}
		for _, m := range c.members[:3] {
			id := ask(owner, m, kmsg.NewPtrInitProducerIDRequest()).(*kmsg.InitProducerIDResponse).ProducerID
			first, err := send(owner, id, 0, 0)
			if err != nil || issued[id] {
				t.Fatalf("the ID %d from member %d: %v", id, m.ID, err)
			}
			issued[id] = true

			for other, want := range others {
				_, nextSequence := send(other, id, 0, 1)
				_, nextEpoch := send(other, id, 1, 0)
				if !errors.Is(nextSequence, want) || !errors.Is(nextEpoch, want) {
					t.Errorf("another user got %v and %v, want %v", nextSequence, nextEpoch, want)
				}
			}
			if next, err := send(owner, id, 0, 1); err != nil || next != first+1 {
				t.Errorf("the owner's next batch got the offset %d after %d: %v", next, first, err)
			}
		}

		if _, err := send(owner, 1<<62|7, 0, 0); err != nil {
			t.Errorf("an ID that belongs to no user: %v", err)
		}
	})
}
