package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// login returns the client options for the quorum. They use TLS and the user app if that user's Secret
// exists.
func (d *demo) login(ctx context.Context) ([]kgo.Opt, error) {
	dial, err := d.dialer(ctx)
	if err != nil {
		return nil, err
	}
	seed := kgo.SeedBrokers(fmt.Sprintf("%s-bootstrap.%s.svc:9092", d.name, d.namespace))
	var secret corev1.Secret
	err = d.kube.Get(ctx, client.ObjectKey{Namespace: d.namespace, Name: d.name + "-user-app"}, &secret)
	if apierrors.IsNotFound(err) {
		return []kgo.Opt{seed, kgo.Dialer(dial)}, nil
	}
	if err != nil {
		return nil, err
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(secret.Data["ca.crt"]) {
		return nil, fmt.Errorf("ca.crt of Secret %s holds no certificate", secret.Name)
	}
	d.encrypted = true
	user := scram.Auth{User: string(secret.Data["username"]), Pass: string(secret.Data["password"])}
	return []kgo.Opt{seed, kgo.Dialer(withTLS(dial, authorities)), kgo.SASL(user.AsSha512Mechanism())}, nil
}

func withTLS(dial dialFunc, authorities *x509.CertPool) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		plain, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		conn := tls.Client(plain, &tls.Config{RootCAs: authorities, ServerName: host, MinVersion: tls.VersionTLS12})
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = plain.Close() // the handshake's error says more
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return conn, nil
	}
}
