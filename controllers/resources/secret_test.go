package resources

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// A member's certificate is valid for all of its names, and for no other member's.
func TestNames(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}
	mq.Spec.Security = &v1alpha1.SecuritySpec{DNSNames: []string{"orders.example.com"}}
	authority, err := identity.NewAuthority("cluster", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	name, hosts := identity.Name{Cluster: "cluster", Kind: identity.Voter}, CertificateHosts(mq, 0, "192.0.2.1", "2001:DB8:0::1", "lb.example.com")
	text, err := authority.Sign(name, hosts, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	chain, err := identity.ReadCertificates(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{
		Host(mq, 0), "orders-0.orders-peers", "orders-peers.shop", "orders-bootstrap", "orders-bootstrap.shop.svc.cluster.local",
		"localhost", "127.0.0.1", "orders.example.com", "192.0.2.1", "2001:db8::1", "lb.example.com",
	} {
		if err := chain[0].VerifyHostname(host); err != nil {
			t.Error(err)
		}
	}
	if chain[0].VerifyHostname(Host(mq, 1)) == nil {
		t.Error("it is good for another member")
	}
	if !identity.Names(chain[0], name, hosts) {
		t.Error("the operator would recreate it in every reconcile")
	}
}

// Package access decides this by the form of a name, so it must know each form that CertificateHosts returns.
func TestOnlyACertificateForTheQuorumsOwnNamespaceIsAdopted(t *testing.T) {
	now := time.Now()
	issuer, err := identity.NewAuthority("company", now)
	if err != nil {
		t.Fatal(err)
	}

	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}
	for namespace, want := range map[string]bool{"shop": true, "staging": false} {
		subject := mq.DeepCopy()
		subject.Namespace = namespace
		pair, err := issuer.Sign(identity.Name{Cluster: "company", Kind: identity.Voter}, CertificateHosts(subject, 0), now)
		if err != nil {
			t.Fatal(err)
		}
		key, certificate := identity.SplitKeyPair(pair)

		p, err := access.Next(access.Facts{
			Now: now, Quorum: mq.Name, Cluster: "cluster",
			Spec:         v1alpha1.SecuritySpec{Mode: new(v1alpha1.ModeTLS), ServerCertificateSecretName: new("company")},
			Members:      []access.Member{{Hosts: CertificateHosts(mq, 0), Internal: Host(mq, 0)}},
			ServerSecret: map[string][]byte{corev1.TLSPrivateKeyKey: key, corev1.TLSCertKey: certificate},
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Status.ServerCertificateEnds != nil; got != want {
			t.Errorf("a certificate for namespace %s is adopted: %t, want %t (%s)", namespace, got, want, p.Message)
		}
	}
}
