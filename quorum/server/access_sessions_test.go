package server

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// edit changes the account of a user. The members learn of it with reload.
func (k *issuer) edit(user string, change func(*identity.Account)) {
	account := k.access.Users[user]
	change(&account)
	k.access.Users[user] = account
}

// rotate gives a user a new password as the operator does, and keeps the current one valid.
func (k *issuer) rotate(user, password string) {
	k.edit(user, func(a *identity.Account) {
		former := a.Keys
		former.Former = nil
		var err error
		if a.Keys, err = former.For(password); err != nil {
			k.t.Fatal(err)
		}
		a.Keys.Former = &former
	})
}

// isOpen reports whether the member has left an idle connection open.
func (k *kafkaConn) isOpen() bool {
	_ = k.conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	defer k.conn.SetReadDeadline(time.Time{}) //nolint:errcheck // fails only on a closed connection
	_, err := k.in.Peek(1)
	timeout, ok := err.(interface{ Timeout() bool })
	return ok && timeout.Timeout()
}

func TestLostAccessEndsIdleConnectionsAndWaitingFetches(t *testing.T) {
	const user = "admin"
	set := func(change func(*identity.Account)) func(*issuer) { return func(k *issuer) { k.edit(user, change) } }
	prefixes := func(list ...string) func(*issuer) { return set(func(a *identity.Account) { a.ReadPrefixes = list }) }
	for name, test := range map[string]struct {
		change                     func(*issuer)
		endsLogin, endsCertificate bool
	}{
		"one rotation":        {func(k *issuer) { k.rotate(user, "second") }, false, false},
		"two rotations":       {func(k *issuer) { k.rotate(user, "second"); k.rotate(user, "third") }, true, false},
		"a smaller role":      {set(func(a *identity.Account) { a.Role = identity.Read }), false, false},
		"no role":             {set(func(a *identity.Account) { a.Role = identity.None }), true, true},
		"a removal":           {func(k *issuer) { delete(k.access.Users, user) }, true, true},
		"another user's end":  {func(k *issuer) { delete(k.access.Users, "read") }, false, false},
		"a wider prefix":      {prefixes("own", "common/"), false, false},
		"no prefixes":         {prefixes(), false, false},
		"a narrower prefix":   {prefixes("own/a", "common/"), true, true},
		"one of two prefixes": {prefixes("common/"), true, true},
		"a return with the same password, between two reloads": {set(func(a *identity.Account) {
			a.Keys, _ = identity.KeysOf(user)
			a.Since = time.Now().Add(time.Second)
		}), true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, k := newSecureCluster(t, 1, 0)
				m := c.leader()
				prefixes("own/", "common/")(k)
				k.reload(c, m)

				type connections struct {
					idle    *kafkaConn
					fetched chan bool
					ends    bool
				}
				all := map[string]connections{}
				for _, by := range []requester{
					{name: "a login", tls: k.tls(identity.Name{}), user: user},
					{name: "a certificate", tls: k.tls(identity.Name{Kind: identity.User, User: user})},
				} {
					waiting, fetched := by.open(c, m.Listeners[config.Client]), make(chan bool, 1)
					fetch := tableFetch(0, -1, wire.Filter{Prefix: "own/"})
					fetch.MaxWaitMillis = 4000
					go func() { fetched <- waiting.send(pinned{fetch, 12}, kmsg.NewPtrFetchResponse()) }()
					ends := (by.user != "" && test.endsLogin) || (by.user == "" && test.endsCertificate)
					all[by.name] = connections{by.open(c, m.Listeners[config.Client]), fetched, ends}
				}

				test.change(k)
				k.reload(c, m)
				c.append(c.appender(k), keyed("own/k", "written after the change"))
				for by, its := range all {
					if open, served := its.idle.isOpen(), <-its.fetched; open == its.ends || served == its.ends {
						t.Errorf("with %s, the idle connection is open: %t, and the Fetch got a response: %t", by, open, served)
					}
				}
			})
		})
	}
}

func TestTheUsersOfAPreviousPasswordAreVisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		want := func(when string, connections float64, lines int) {
			t.Helper()
			time.Sleep(10 * time.Millisecond) // for a closed connection to reach the member
			got, logged := c.metric(m, `quorum_previous_password_connections{user="read"}`), m.logs.with("previous password")
			if got != connections || len(logged) != lines {
				t.Errorf("%s: got %v connections and %d lines, want %v and %d", when, got, len(logged), connections, lines)
			}
		}
		old := requester{tls: k.tls(identity.Name{}), user: "read"}

		first := old.open(c, m.Listeners[config.Client])
		want("before the rotation", -1, 0)

		k.rotate("read", "second")
		k.rotate("append", "second")
		k.reload(c, m)
		if err := c.client(c.withTLS(old.tls), login("read", "second")).Ping(t.Context()); err != nil {
			t.Fatal(err)
		}
		want("after the rotation", 1, 0)

		_ = first.conn.Close()
		want("after the client has left", 0, 0)

		for range 70 {
			old.open(c, m.Listeners[config.Client])
		}
		want("after many logins", 70, 60)
		if line := m.logs.with("previous password")[0]; !strings.Contains(line, "user=user:read peer=127.0.0.1:") {
			t.Errorf("logged %s, want the user and the peer", line)
		}
		if n := strings.Count(c.scrape(m), "# TYPE quorum_previous_password_connections"); n != 1 {
			t.Errorf("the metric has %d headers", n)
		}

		k.edit("read", func(a *identity.Account) { a.Keys.Former = nil })
		k.reload(c, m)
		want("after the end of the password", -1, 60)
	})
}

// It would only log in with the same password again, and could lose or repeat a write.
func TestAKafkaClientWithAPreviousPasswordIsLoggedAndStaysConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0, "connections.max.idle.ms=3600000")
		m := c.leader()
		old := requester{tls: k.tls(identity.Name{}), user: "read"}.open(c, m.Listeners[config.Client])
		requester{tls: k.tls(identity.Name{}), user: "append"}.open(c, m.Listeners[config.Client])
		k.rotate("read", "second")
		k.reload(c, m)

		time.Sleep(16 * time.Minute)
		lines := m.logs.with("previous password")
		if len(lines) != 1 || !strings.Contains(lines[0], "user=user:read peer=127.0.0.1:") {
			t.Errorf("logged %q, want one line with the user and the peer", lines)
		}
		if !old.isOpen() {
			t.Error("the member has closed the connection")
		}
	})
}
