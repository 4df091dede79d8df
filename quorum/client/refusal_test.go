package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestIsRefusalTellsWrongSettingsFromAnOutage(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1, TLS: true}, func(t *testing.T, q *memquorum.Quorum) {
		running := q.Addresses(config.Client)[0]
		c := &client.Client{
			Dial:     q.Net.Dial,
			Security: &client.Security{TLS: q.ClientTLS(false), User: memquorum.User, Password: "wrong"},
		}

		for _, test := range []struct {
			servers []string
			want    bool
		}{
			{servers: []string{running}, want: true},
			{servers: []string{"down:9092", running}, want: true},
			{servers: []string{running, "down:9092"}, want: true},
			{servers: []string{"down:9092"}, want: false},
		} {
			log, err := c.OpenLog(test.servers, client.FromEarliest)
			if err != nil {
				t.Fatal(err)
			}
			for name, call := range map[string]func(context.Context) error{
				"OpenTable":   func(ctx context.Context) error { return second(c.OpenTable(ctx, test.servers, client.TableOptions{})) },
				"Ping":        log.Ping,
				"Append":      func(ctx context.Context) error { return second(log.Append(ctx, []byte("a"), nil)) },
				"AppendBatch": func(ctx context.Context) error { return second(log.AppendBatch(ctx, client.Record{Key: []byte("a")})) },
			} {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				err := call(ctx)
				cancel()
				if err == nil || client.IsRefusal(err) != test.want {
					t.Errorf("%s at %v: got %v, want an error for which IsRefusal is %v", name, test.servers, err, test.want)
				}
			}
			log.Close()
		}
	})
}

func TestAnExpiredCertificateIsARefusalUnlessTheServerCanRenewIt(t *testing.T) {
	certificate := func(subject, issuer string) *x509.Certificate {
		return &x509.Certificate{Raw: []byte(subject), RawSubject: []byte(subject), RawIssuer: []byte(issuer)}
	}
	leaf, intermediate, root := certificate("leaf", "intermediate"), certificate("intermediate", "root"), certificate("root", "root")

	for name, test := range map[string]struct {
		presented []*x509.Certificate
		expired   *x509.Certificate
		want      bool
	}{
		"the server's":                      {presented: []*x509.Certificate{leaf}, expired: leaf, want: false},
		"a self-signed one":                 {presented: []*x509.Certificate{root}, expired: root, want: false},
		"a presented intermediate":          {presented: []*x509.Certificate{leaf, intermediate}, expired: intermediate, want: false},
		"an intermediate in the truststore": {presented: []*x509.Certificate{leaf}, expired: intermediate, want: true},
		"a root that is also presented":     {presented: []*x509.Certificate{leaf, intermediate, root}, expired: root, want: true},
	} {
		err := fmt.Errorf("q:9092: %w", &tls.CertificateVerificationError{
			UnverifiedCertificates: test.presented,
			Err:                    x509.CertificateInvalidError{Cert: test.expired, Reason: x509.Expired},
		})
		if got := client.IsRefusal(err); got != test.want {
			t.Errorf("%s: IsRefusal is %v, want %v", name, got, test.want)
		}
	}

	if client.IsRefusal(nil) || client.IsRefusal(errors.New("unknown")) {
		t.Error("no error, or an unknown one, is a refusal")
	}
}
