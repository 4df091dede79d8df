package server

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

// copyBytes is so large that the member's budget for copies holds one, and its buffer for responses two.
const copyBytes = 500 << 10

// teamQuorum is a single voter with the users edge and shop, each confined to the folder of its name.
type teamQuorum struct {
	*cluster
	issuer  *issuer
	network *memnet.Network
	member  *testMember
	writer  *client.Table
	hosts   int
}

type teamReader struct {
	*client.Table
	team string
	ip   netip.Addr
}

func startTeamQuorum(t *testing.T) *teamQuorum {
	k := newIssuer(t)
	for _, team := range []string{"edge", "shop"} {
		account := k.access.Users["read"]
		account.ReadPrefixes = []string{team + "/"}
		k.access.Users[team] = account
	}
	c := &cluster{t: t, rate: 1000 * memnet.MbitPerSecond}
	c.prepare = func(m *testMember) {
		k.write(m)
		withHost, err := k.authority.Sign(k.member(m.ID), []string{"127.0.0.1", m.Host}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		c.writeFile(filepath.Join(filepath.Dir(m.AccessFile), MemberFile), withHost)
	}
	c.form(1, 0, "message.max.bytes=1048576", "queued.max.request.bytes=1114112")

	q := &teamQuorum{cluster: c, issuer: k, network: c.net.(*memnet.Network), member: c.leader()}
	q.writer = q.open("append", "", c.net.Dial)
	return q
}

func (q *teamQuorum) open(user, prefix string, dial client.DialFunc) *client.Table {
	q.t.Helper()
	security := &client.Security{TLS: q.issuer.tls(identity.Name{Kind: identity.User, User: user})}
	c := &client.Client{Dial: dial, Security: security}
	ctx, cancel := context.WithTimeout(q.t.Context(), 10*time.Second)
	defer cancel()
	table, err := c.OpenTable(ctx, q.Addresses(config.Client), client.TableOptions{Prefix: prefix})
	if err != nil {
		q.t.Fatal(err)
	}
	q.t.Cleanup(table.Close)
	return table
}

// readers starts Tables of a team, each on a host that receives at the rate.
func (q *teamQuorum) readers(team string, n int, rate memnet.Rate) (all []teamReader) {
	for range n {
		q.hosts++
		ip := q.network.AddHost(fmt.Sprint("reader-", q.hosts))
		q.network.SetReceiveRate(ip, rate)
		all = append(all, teamReader{Table: q.open(team, team+"/", q.network.DialFrom(ip)), team: team, ip: ip})
	}
	return all
}

// commit writes a large value for a team. The batch also has a foreign key, so the readers get a copy.
func (q *teamQuorum) commit(team, name string) {
	q.t.Helper()
	_, err := q.writer.Txn(q.t.Context(), func(tx *client.Tx) error {
		tx.Put(team+"/"+name, bytes.Repeat([]byte("v"), copyBytes))
		tx.Put("foreign", nil)
		return nil
	})
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *teamQuorum) wantDelivery(readers []teamReader, name string, within time.Duration) {
	q.t.Helper()
	hasKey := func(r teamReader) bool {
		_, found := r.Get(r.team + "/" + name)
		return found
	}
	missing := slices.Clone(readers)
	for began := time.Now(); len(missing) > 0 && time.Since(began) < within; {
		time.Sleep(100 * time.Millisecond)
		missing = slices.DeleteFunc(missing, hasKey)
	}
	if len(missing) > 0 {
		q.t.Errorf("after %v, %d of %d readers lack the key %s", within, len(missing), len(readers), name)
	}
}

func TestConfinedReadersOnSlowLinksGetALargeCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startTeamQuorum(t)
		fleet := q.readers("edge", 8, 2*memnet.MbitPerSecond) // a copy takes two seconds

		q.commit("edge", "large")
		q.wantDelivery(fleet, "large", 30*time.Second)
		if closed := q.metric(q.member, "quorum_refused_connections_total"); closed != 0 {
			t.Errorf("the member has closed %v connections", closed)
		}
	})
}

func TestFrozenReadersHoldUpNoOtherTeam(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startTeamQuorum(t)
		frozen, other := q.readers("edge", 3, 2*memnet.MbitPerSecond), q.readers("shop", 1, 100*memnet.MbitPerSecond)
		q.commit("edge", "large")
		time.Sleep(500 * time.Millisecond)
		for _, r := range frozen {
			q.network.Stall(q.member.IP, r.ip)
		}

		q.commit("shop", "large")
		q.wantDelivery(other, "large", 2*time.Second)
	})
}

// A share of the budget that is not returned would keep the team from all further copies.
func TestACopyThatIsCutOffFreesItsMemory(t *testing.T) {
	for name, cutOff := range map[string]func(q *teamQuorum, r teamReader){
		"the connection is reset": func(q *teamQuorum, r teamReader) { q.network.Cut(q.member.IP, r.ip, true) },
		"the reader freezes":      func(q *teamQuorum, r teamReader) { q.network.Stall(q.member.IP, r.ip) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := startTeamQuorum(t)
				lost := q.readers("edge", 1, memnet.MbitPerSecond)[0]
				q.commit("edge", "large")
				time.Sleep(500 * time.Millisecond)
				cutOff(q, lost)
				lost.Close()
				time.Sleep(2 * time.Minute) // beyond the deadline of the write

				q.wantDelivery(q.readers("edge", 1, 100*memnet.MbitPerSecond), "large", time.Second)
			})
		})
	}
}
