package server

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// withExternal returns a quorum whose members also listen on EXTERNAL, on IPv6.
func withExternal(t *testing.T, voters, observers int, extra ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, prepare: func(m *testMember) { m.reserve(config.External, "[::1]:0") }}
	c.form(voters, observers, extra...)
	return c
}

// outsider returns the options of a client that reaches each member at one address. Dialing any other
// address fails the test.
func (c *cluster) outsider(address func(*testMember) string) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(address(c.members[0]), address(c.members[1])), kgo.Dialer(func(ctx context.Context, network, to string) (net.Conn, error) {
		for _, m := range c.members {
			if address(m) == to {
				return c.dial(ctx, network, m.Listeners[config.External])
			}
		}
		c.t.Errorf("a client outside was sent to %s", to)
		return nil, net.ErrClosed
	})}
}

func TestClientsOutsideFollowTheLeaderByExternalAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withExternal(t, 3, 0)
		outside := c.outsider(func(m *testMember) string { return m.Listeners[config.External] })
		leader := c.leader()
		client := c.client(append(outside, kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(), kgo.ConsumeTopics(topic))...)
		c.append(client, keyed("a", "1"))
		c.stop(leader)
		c.append(client, keyed("b", "2"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for !slices.ContainsFunc(client.PollFetches(ctx).Records(), func(r *kgo.Record) bool { return string(r.Key) == "b" }) {
			if ctx.Err() != nil {
				t.Fatal("the group has not got the record of the new leader")
			}
		}
	})
}

func TestExternalAddressesFollowTheirFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const file = "/addresses"
		c := withExternal(t, 1, 1, "external.addresses.file="+file, "client.read.replicas=observers")
		leader := c.leader()
		asker := c.client(kgo.SeedBrokers(leader.Listeners[config.External])).SeedBrokers()[0]
		write := func(text string) { c.writeFile(file, []byte(text)) }
		expect := func(want string) {
			c.await("brokers "+want, func() bool {
				resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), asker)
				if err != nil {
					return false
				}
				var got []string
				for _, b := range resp.Brokers {
					got = append(got, fmt.Sprint(b.Host, "/", b.Port))
				}
				return strings.Join(got, " ") == want
			})
		}
		expect("") // there is no file yet, and the member runs
		write("0=[2001:db8::1]:1\n1000=b.test:2\n7=no-member.test:3\n")
		expect("2001:db8::1/1 b.test/2")
		write("0=half")
		c.await("a warning", func() bool { return len(leader.logs.with("is not a valid HOST:PORT")) > 0 })
		expect("2001:db8::1/1 b.test/2")

		// Readers are not sent to an observer that they cannot reach.
		write("0=q.test:443\n")
		expect("q.test/443")
		outside := c.outsider(func(*testMember) string { return "q.test:443" })
		c.append(c.client(outside...), keyed("a", "1"))
		c.readAll(1, outside...)
	})
}
