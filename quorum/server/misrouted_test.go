package server

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

func TestClientOfAnotherClusterIsTurnedAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withExternal(t, 1, 0)
		m := c.leader()
		for _, listener := range []string{config.Client, config.External} {
			seed := c.client(kgo.SeedBrokers(m.Listeners[listener])).SeedBrokers()[0]
			for id, want := range map[string]error{c.status(m).ClusterID: nil, "other": kerr.RebootstrapRequired} {
				response, err := (&kmsg.ApiVersionsRequest{
					ClientSoftwareName: "test", ClientSoftwareVersion: "1", ClusterID: &id, NodeID: 7,
				}).RequestWith(t.Context(), seed)
				if err != nil {
					t.Fatal(err)
				}
				got, offers := kerr.ErrorForCode(response.ErrorCode), len(response.ApiKeys) > 0
				if !errors.Is(got, want) || offers != (want == nil) {
					t.Errorf("%s answers the cluster ID %q with %v and %d APIs, want %v", listener, id, got, len(response.ApiKeys), want)
				}
			}
		}
	})
}
