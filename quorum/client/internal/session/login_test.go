package session

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/dial"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// The Metadata request leaves with the client's proof, so its response arrives whatever the signature is.
func TestNoResponseCountsBeforeTheMembersSignature(t *testing.T) {
	keys := must(identity.KeysOf("secret"))
	for name, c := range map[string]struct {
		sign func(signature []byte) []byte
		want string
	}{
		"the right signature": {sign: func(s []byte) []byte { return s }},
		"another signature":   {sign: func([]byte) []byte { return []byte("v=AAAA") }, want: "does not know the user's password"},
		"no signature":        {sign: func([]byte) []byte { return nil }, want: "does not know the user's password"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var login identity.Login
				address := fakemember.Start(t, wire.Clients, func(self wire.Node, body any) any {
					switch r := body.(type) {
					case *wire.SaslHandshakeRequest:
						return &wire.SaslHandshakeResponse{}
					case *wire.SaslAuthenticateRequest:
						token, done, err := login.Next(r.Token, func(string) (identity.Keys, bool) { return keys, true })
						if done {
							token = c.sign(token)
						}
						return &wire.SaslAuthenticateResponse{Token: must(token, err)}
					case *wire.InitProducerIDRequest:
						return &wire.InitProducerIDResponse{ProducerID: 1}
					default:
						return &wire.MetadataResponse{Brokers: []wire.Node{self}, InSync: []raft.NodeID{0}, Epoch: 1}
					}
				})

				// The server has no TLS, so the test makes the connection itself.
				s := ForTest(t, address).session
				s.settings.Security = func() *dial.Security { return &dial.Security{User: "app", Password: "secret"} }
				monitored := newMonitoredConn(must(s.settings.TCP(t.Context(), address)), s, address)
				defer monitored.Close()
				k := newConn(monitored, address)
				k.monitored = monitored

				err := s.introduce(t.Context(), k)
				if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
					t.Errorf("got %v, want %q", err, c.want)
				}
				if leader := s.topology().Leader; (leader != "") != (err == nil) {
					t.Errorf("after the error %v the session knows the leader %q", err, leader)
				}
			})
		})
	}
}

func TestKeyIsDerivedOnceForEachPasswordAndSalt(t *testing.T) {
	var cache keyCache
	all := []identity.Salting{
		{Password: "a", Salt: "1", Iterations: 1},
		{Password: "b", Salt: "1", Iterations: 1},
		{Password: "a", Salt: "2", Iterations: 1},
		{Password: "a", Salt: "1", Iterations: 2},
	}
	for _, s := range all {
		want, _ := s.Key()
		first, _ := cache.get(s)
		again, err := cache.get(s)
		if err != nil || !bytes.Equal(first, want) || &again[0] != &first[0] {
			t.Errorf("%+v: got %x, then %x and %v; want one slice with %x", s, first, again, err, want)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
