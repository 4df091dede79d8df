package access

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

func TestACertificateIsCheckedOnceASecond(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	authority, err := identity.NewAuthority("c", now)
	if err != nil {
		t.Fatal(err)
	}
	sign := func(user string) []*x509.Certificate {
		text, err := authority.Sign(identity.Name{Cluster: "c", Kind: identity.User, User: user}, nil, now)
		if err != nil {
			t.Fatal(err)
		}
		_, chain, err := identity.ReadKeyPair(text)
		if err != nil {
			t.Fatal(err)
		}
		return chain
	}
	app, ops := sign("app"), sign("ops")
	trusted := identity.Trust{Cluster: "c", Authorities: []*x509.Certificate{authority.Certificate}}
	untrusted := identity.Trust{Cluster: "c"} // shows whether the signature is checked
	var v verifiedCertificates
	for _, step := range []struct {
		what  string
		trust identity.Trust
		chain []*x509.Certificate
		after time.Duration
		want  bool
	}{
		{"the first check", trusted, app, 0, true},
		{"the same second", untrusted, app, time.Second / 2, true},
		{"another certificate", untrusted, ops, time.Second / 2, false},
		{"a rejected one again", untrusted, ops, time.Second / 2, false},
		{"the next second", untrusted, app, time.Second, false},
	} {
		if name, err := v.verify(step.trust, step.chain, now.Add(step.after)); (err == nil && name.User == "app") != step.want {
			t.Errorf("%s: got %v and %v, want it accepted: %t", step.what, name, err, step.want)
		}
	}
}
