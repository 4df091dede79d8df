package server

import (
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A quorum moves to TLS and back, without restarts, while a client appends.
func TestARunningQuorumMovesToTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := &cluster{t: t}, newIssuer(t)
		k.access.Step, k.access.PlainClients = identity.StepPlain, true
		c.prepare = k.write
		c.form(3, 0)
		c.leader()
		client := c.client() // stays on plaintext
		c.append(client, keyed("k", "first"))
		for i, step := range []identity.Step{identity.StepBoth, identity.StepTLS, identity.StepBoth, identity.StepPlain} {
			k.access.Step = step
			for _, m := range c.members {
				k.write(m)
			}
			c.await("all members to be at step "+string(step), func() bool {
				c.append(client, keyed("k", string(step)))
				return !slices.ContainsFunc(c.members, func(m *testMember) bool {
					return len(m.logs.with("Reloaded access files")) <= i || c.status(m) == nil
				})
			})
			if step != identity.StepTLS {
				continue
			}
			voter := requester{name: "a voter in plain", member: 1}
			if got := voter.ask(c, map[string]*kafkaConn{}, c.leader().Listeners[config.Controller], sampleRequest(wire.Fetch, 1)); got != closed {
				t.Errorf("%s was %s at step %s", voter.name, got, step)
			}
		}
		c.append(client, keyed("k", "last"))
		c.leader()
	})
}

// Open plaintext connections end when plaintext is no longer allowed.
func TestPlainConnectionsEndWithTheirPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		admin, client, open := http.Client{Transport: &http.Transport{DialContext: c.connect}}, requester{name: "a client in plain", by: identity.ByPlain}, map[string]*kafkaConn{}
		for i, allowed := range []bool{true, false} {
			k.access.PlainClients = allowed
			k.write(m)
			c.await("the member to take its new files", func() bool { return len(m.logs.with("Reloaded access files")) > i })
			want := map[bool]outcome{true: answered, false: closed}[allowed]
			if got := client.ask(c, open, m.Listeners[config.Client], sampleRequest(wire.Metadata, raft.None)); got != want {
				t.Errorf("plain clients are allowed: %t; on an old connection one was %s", allowed, got)
			}
			r, err := admin.Get("http://" + m.Listeners[config.Admin] + "/v1/loglevel")
			if err == nil {
				_, _ = io.Copy(io.Discard, r.Body) // so that the connection is used again
				_ = r.Body.Close()
			}
			if (err == nil) != allowed {
				t.Errorf("plain clients are allowed: %t; ADMIN: %v", allowed, err)
			}
		}
	})
}

// A member does not start with unusable files, because it would be unprotected. A running member keeps
// its good files.
func TestWrongAccessFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		file := func(name string) string { return filepath.Join(filepath.Dir(m.AccessFile), name) }
		damage := func(name, text string) {
			c.writeFile(file(name), []byte(text))
		}
		damage(MemberFile, "no key")
		c.await("the member to complain", func() bool { return len(m.logs.with("Kept the access files")) > 0 })
		c.append(c.client(c.withTLS(k.tls(identity.Name{})), login("append", "append")), keyed("k", "v"))
		c.stop(m)
		backups, _ := k.signed(identity.Name{Cluster: testCluster, Kind: identity.Backup, Node: int32(m.ID)})
		other, _ := k.signed(k.member(3))
		elsewhere, _ := k.signed(identity.Name{Cluster: "another", Kind: identity.Voter})
		nowhere, err := k.authority.Sign(k.member(0), []string{"q-0"}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		for want, damaged := range map[string]func(){
			"member.pem: it holds no private key":                   func() { damage(MemberFile, "no key") },
			"member.pem: it is the certificate of urn:kraft:CLU5TE": func() { damage(MemberFile, string(other)) },
			"expected one of cluster " + testCluster:                func() { damage(MemberFile, string(elsewhere)) },
			"./access --node-id 0 --host q-0,127.0.0.1":             func() { damage(MemberFile, string(nowhere)) },
			"only quorum backup run can use":                        func() { damage(MemberFile, string(backups)) },
			"ca.crt: it holds no certificate":                       func() { damage(AuthorityFile, "") },
			"access.properties: step=: expected plain, both or tls": func() { damage("access.properties", "") },
			"ca.crt: file does not exist":                           func() { _ = c.disk.Remove(file(AuthorityFile)) },
		} {
			k.write(m)
			damaged()
			c.start(m)
			var fatal *Fatal
			if err := m.Wait(); !errors.As(err, &fatal) || fatal.Token != ConfigInvalid || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	})
}

// The CA is replaced while a client that trusts both appends. Keys of the old CA stop working.
func TestCARotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 3, 0)
		c.leader()
		oldKey, next := insecure(k.tls(k.member(1))), newIssuer(t)
		k.trusted = slices.Concat(k.trusted, next.trusted)
		client := c.client(c.withTLS(k.tls(identity.Name{})), login("append", "append"))
		for i, change := range []func(){
			func() {}, // all trust both CAs
			func() { k.authority = next.authority },
			func() { k.trusted = next.trusted },
		} {
			change()
			for _, m := range c.members {
				k.write(m)
			}
			c.await("all members to have the new files", func() bool {
				c.append(client, keyed("k", "v"))
				return !slices.ContainsFunc(c.members, func(m *testMember) bool { return len(m.logs.with("Reloaded access files")) <= i })
			})
		}
		c.leader()
		thief := requester{name: "a key of the old authority", tls: oldKey}
		if got := thief.ask(c, map[string]*kafkaConn{}, c.members[0].Listeners[config.Controller], sampleRequest(wire.Fetch, 1)); got != closed {
			t.Errorf("%s was %s", thief.name, got)
		}
		thief = requester{name: "the new key", tls: k.tls(k.member(1))}
		if got := thief.ask(c, map[string]*kafkaConn{}, c.members[0].Listeners[config.Controller], sampleRequest(wire.Fetch, 1)); got != answered {
			t.Errorf("%s was %s", thief.name, got)
		}
	})
}

// For one member the certificates are not valid yet, and for the others they have expired. The members
// still connect.
func TestTLSWithWrongClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year = 366 * 24 * time.Hour
		c, k := newSecureCluster(t, 3, 0)
		c.leader()
		for i, off := range []time.Duration{-year, year, 11 * year} {
			c.killMember(c.members[i])
			c.members[i].wall.Store(int64(off))
		}
		for _, m := range c.members {
			c.start(m)
		}
		leader := c.leader()
		c.append(c.appender(k), keyed("k", "v"))
		end := c.status(leader).HighWatermark
		c.await("all members to have the record", func() bool {
			return !slices.ContainsFunc(c.members, func(m *testMember) bool { s := c.status(m); return s == nil || s.HighWatermark < end })
		})
	})
}

// An observer without a certificate follows while plaintext clients are allowed, and is listed as a plaintext
// caller. While they are not, it receives nothing, but keeps running.
func TestPlainObserverOutlastsItsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := &cluster{t: t}, newIssuer(t)
		k.access.Step, k.access.PlainClients = identity.StepPlain, true
		c.prepare = func(m *testMember) {
			if m.ID < 1000 {
				k.write(m)
			}
		}
		c.form(3, 1)
		c.leader()
		voters, observer := c.members[:3], c.members[3]
		for _, next := range []struct {
			step  identity.Step
			plain bool
		}{{identity.StepBoth, true}, {identity.StepTLS, true}, {identity.StepTLS, false}, {identity.StepTLS, true}} {
			k.access.Step, k.access.PlainClients = next.step, next.plain
			k.reload(c, voters...)
			if !next.plain {
				c.await("the observer to lose its leader", func() bool { s := c.status(observer); return s != nil && !s.Ready })
			}
			// Before the step tls, Metadata lists the observer, which does not support TLS.
			client := c.client()
			if next.step == identity.StepTLS {
				seeds := kgo.SeedBrokers(c.bootstrap(voters...)...)
				for _, voter := range c.appender(k, seeds).SeedBrokers() {
					c.await("clients to be told of the voters alone", func() bool {
						told, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), voter)
						return err == nil && len(told.Brokers) == len(voters)
					})
				}
				client = c.appender(k, seeds)
			}
			r := keyed("k", "v")
			c.append(client, r)
			has := func() bool { s := c.status(observer); return s != nil && s.LogEndOffset > r.Offset }
			if next.plain {
				c.await("the observer to follow at step "+string(next.step), has)
				if next.step == identity.StepTLS {
					c.await("the observer to be counted", func() bool { return len(c.status(c.leader()).Access.PlainCallers) == 1 })
				}
			} else if has() {
				t.Error("the observer has a record that was appended when only TLS was let in")
			}
		}
		if s := c.status(observer); s.Access != nil {
			t.Errorf("without access files the observer reports %+v", s.Access)
		}
	})
}
