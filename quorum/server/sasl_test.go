package server

import (
	"context"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Clients log in, append and read, and get the right error if they may not.
func TestClientsLogIn(t *testing.T) {
	c, k := newSecureSocketCluster(t, 3, 1)
	c.leader()
	noCertificate := c.withTLS(k.tls(identity.Name{}))
	// A large append may be the first request after a login.
	c.append(c.client(noCertificate, login("append", "append"), kgo.ProducerBatchCompression(kgo.NoCompression())), keyed("a", strings.Repeat("1", 100<<10)))
	c.append(c.client(c.withTLS(k.tls(identity.Name{Kind: identity.User, User: "admin"}))), keyed("b", "2"))
	if got := c.readAll(2, noCertificate, login("read", "read")); string(got[1].Value) != "2" {
		t.Errorf("read %+v", got)
	}
	for user, password := range map[string]string{"append": "wrong", "who": "who"} {
		if err := c.client(noCertificate, login(user, password)).Ping(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s with password %s: %v", user, password, err)
		}
	}
	for what, test := range map[string]struct {
		opts []kgo.Opt
		want error
	}{
		"a reader":       {[]kgo.Opt{noCertificate, login("read", "read")}, kerr.TopicAuthorizationFailed},
		"no role":        {[]kgo.Opt{noCertificate, login("none", "none")}, kerr.TopicAuthorizationFailed},
		"no login":       {[]kgo.Opt{noCertificate}, kerr.TopicAuthorizationFailed},
		"a member's key": {[]kgo.Opt{c.withTLS(k.tls(k.member(1000)))}, kerr.TopicAuthorizationFailed},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		err := c.client(test.opts...).ProduceSync(ctx, keyed("c", "3")).FirstErr()
		if cancel(); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", what, err, test.want)
		}
	}
	for _, m := range c.members {
		for user := range k.access.Users {
			if lines := m.logs.with("password=" + user); len(lines) > 0 {
				t.Errorf("a password was logged: %s", lines)
			}
		}
	}
}

// The generated librdkafka.properties enables idempotence for every role. With it even the admin
// client asks for a producer ID, and a denial would be fatal.
func TestAReaderGetsAProducerIDFromEveryMember(t *testing.T) {
	c, k := newSecureSocketCluster(t, 3, 1)
	c.leader()
	reader := c.client(c.withTLS(k.tls(identity.Name{})), login("read", "read"))

	for _, m := range c.members {
		var got *kmsg.InitProducerIDResponse
		var err error
		c.await("a response that is not transient", func() bool {
			got, err = kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), reader.Broker(int(m.ID)))
			return err == nil && got.ErrorCode != kerr.CoordinatorLoadInProgress.Code
		})
		if got.ErrorCode != 0 || got.ProducerID < 0 {
			t.Errorf("member %d: got the producer ID %d and the error %v, want an ID", m.ID, got.ProducerID, kerr.ErrorForCode(got.ErrorCode))
		}
	}
}

// A login with an unknown name proceeds exactly like one with a wrong password.
func TestLoginDoesNotRevealWhichUsersExist(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		salts := map[string]string{}
		for _, user := range []string{"append", "append", "nobody", "nobody", "somebody"} {
			to := requester{name: user, tls: k.tls(identity.Name{})}.open(c, m.Listeners[config.Client])
			to.send(sampleRequest(wire.SaslHandshake, raft.None), kmsg.NewPtrSASLHandshakeResponse())
			first, resp := kmsg.NewPtrSASLAuthenticateRequest(), kmsg.NewPtrSASLAuthenticateResponse()
			first.SASLAuthBytes = []byte("n,,n=" + user + ",r=abc")
			to.send(first, resp)
			_, salt, _ := strings.Cut(string(resp.SASLAuthBytes), ",s=")
			if before, asked := salts[user]; salt == "" || asked && salt != before {
				t.Errorf("%s is answered error %d, %q; before that with the salt %q", user, resp.ErrorCode, resp.SASLAuthBytes, before)
			}
			salts[user] = salt
		}
		if salts["nobody"] == salts["somebody"] || len(salts["nobody"]) != len(salts["append"]) {
			t.Errorf("salts reveal which users exist: %q", salts)
		}
	})
}

// After version 0 of the handshake, tokens are not wrapped in requests.
func TestOldClientsLogIn(t *testing.T) {
	c, k := newSecureSocketCluster(t, 1, 0)
	m := c.leader()
	old := requester{name: "an old client", tls: k.tls(identity.Name{})}.open(c, m.Listeners[config.Client])
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Mechanism = identity.Mechanism
	_, _ = old.conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, handshake, 1)) // version 0
	if _, err := transport.ReadFrame(old.in); err != nil {
		t.Fatal(err)
	}
	session, token, err := scram.Auth{User: "read", Pass: "read"}.AsSha512Mechanism().Authenticate(t.Context(), "")
	for done := false; !done && err == nil; {
		_, _ = old.conn.Write(wire.BareToken(token)[0])
		_, _ = old.conn.Write(token)
		var answer []byte
		if answer, err = transport.ReadFrame(old.in); err == nil {
			done, token, err = session.Challenge(answer)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	if !old.send(sampleRequest(wire.ListOffsets, raft.None), resp) || denied(reflect.ValueOf(resp)) {
		t.Errorf("may not read after its login: %+v", resp)
	}
}

// Revoking a password also ends connections that logged in with it. A planned rotation does not.
func TestALoginEndsWithItsPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		thief, open := requester{name: "a thief", tls: k.tls(identity.Name{}), user: "read"}, map[string]*kafkaConn{}
		first := k.access.Users["read"].Keys
		second, err := first.For("second")
		if err != nil {
			t.Fatal(err)
		}
		second.Former = &first
		for _, test := range []struct {
			what string
			keys identity.Keys
			want outcome
		}{{"its password", first, answered}, {"its former password", second, answered}, {"a password that has ended", k.access.Users["none"].Keys, closed}} {
			before := c.status(m).Access.Generation
			k.access.Users["read"] = identity.Account{Role: identity.Read, Keys: test.keys}
			k.write(m)
			c.await("the member to take its new files", func() bool {
				err := c.client(c.withTLS(thief.tls), login("read", "read")).Ping(t.Context())
				return c.status(m).Access.Generation != before && (err == nil) == (test.want == answered)
			})
			if got := thief.ask(c, open, m.Listeners[config.Client], sampleRequest(wire.Metadata, raft.None)); got != test.want {
				t.Errorf("a connection with %s was %s, want %s", test.what, got, test.want)
			}
		}
	})
}

// beginLogin sends the handshake and SCRAM's first message. The returned function sends the proof and returns the error of the
// response.
func beginLogin(c *cluster, k *issuer, user, password string) (conn *kafkaConn, finish func() error) {
	c.t.Helper()
	conn = requester{tls: k.tls(identity.Name{})}.open(c, c.leader().Listeners[config.Client])
	conn.send(sampleRequest(wire.SaslHandshake, raft.None), kmsg.NewPtrSASLHandshakeResponse())
	authenticate := func(token []byte) *kmsg.SASLAuthenticateResponse {
		response := kmsg.NewPtrSASLAuthenticateResponse()
		if !conn.send(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}, response) {
			c.t.Fatal("the connection was closed without a response")
		}
		return response
	}
	session, token, err := scram.Auth{User: user, Pass: password}.AsSha512Mechanism().Authenticate(c.t.Context(), "")
	if err == nil {
		_, token, err = session.Challenge(authenticate(token).SASLAuthBytes)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return conn, func() error { return code(authenticate(token).ErrorCode) }
}

func TestFailedLoginsCloseTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		replacePassword := func() {
			k.access.Users["append"] = identity.Account{Role: identity.Append, Keys: k.access.Users["none"].Keys}
			k.reload(c, m)
		}
		for _, test := range []struct {
			name, user, password string
			meanwhile            func()
			want                 error
		}{
			{"the right password", "append", "append", func() {}, nil},
			{"a wrong password", "read", "wrong", func() {}, kerr.SaslAuthenticationFailed},
			{"a password that is replaced during the login", "append", "append", replacePassword, kerr.SaslAuthenticationFailed},
			{"a user who is removed during the login", "admin", "admin", func() { delete(k.access.Users, "admin"); k.reload(c, m) }, kerr.SaslAuthenticationFailed},
		} {
			conn, finish := beginLogin(c, k, test.user, test.password)
			test.meanwhile()
			if err := finish(); err != test.want {
				t.Errorf("%s: got %v, want %v", test.name, err, test.want)
			}
			_ = conn.conn.SetReadDeadline(time.Now().Add(time.Second))
			if _, err := conn.in.ReadByte(); (err == io.EOF) != (test.want != nil) {
				t.Errorf("%s: the next read returns %v", test.name, err)
			}
		}
		if lines := m.logs.with("Rejected a caller"); len(lines) != 1 || !strings.Contains(lines[0], "user=user:read peer=127.0.0.1:") {
			t.Errorf("logged %q, want the first failure with its user and address", lines)
		}
	})
}

// Clients retry after a closed connection, but take SASL_AUTHENTICATION_FAILED for a wrong password.
func TestASlowLoginEndsWithoutAResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		conn := requester{tls: k.tls(identity.Name{})}.open(c, m.Listeners[config.Client])
		conn.send(sampleRequest(wire.SaslHandshake, raft.None), kmsg.NewPtrSASLHandshakeResponse())
		_, token, err := scram.Auth{User: "read", Pass: "read"}.AsSha512Mechanism().Authenticate(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}

		time.Sleep(31 * time.Second)
		response := kmsg.NewPtrSASLAuthenticateResponse()
		if conn.send(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}, response) {
			t.Errorf("got a response with the error %v, want a closed connection", code(response.ErrorCode))
		}
		c.await("the reason in the log", func() bool { return len(m.logs.with("the login took longer than 30s")) > 0 })
	})
}

// Users sometimes type their password as the name.
func TestFailedLoginOfAnUnknownUserLogsNoName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		_, finish := beginLogin(c, k, "hunter2", "app")
		if err := finish(); err != kerr.SaslAuthenticationFailed {
			t.Errorf("got %v", err)
		}
		if logs := &c.members[0].logs; len(logs.with("hunter2")) > 0 || len(logs.with("user=anonymous")) != 1 {
			t.Errorf("logged %q", logs.with(""))
		}
	})
}
