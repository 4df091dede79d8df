package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// probing opens new connections to the bootstrap Service while work runs, and returns their number. It
// fails if one was not accepted. The appending client would not notice that, because it keeps its
// connections and retries.
func (d *demo) probing(ctx context.Context, work func() error) (int, error) {
	var service corev1.Service
	if err := d.kube.Get(ctx, client.ObjectKey{Namespace: d.namespace, Name: d.name + "-bootstrap"}, &service); err != nil {
		return 0, err
	}
	return probe(ctx, net.JoinHostPort(service.Spec.ClusterIP, "9092"), work)
}

func probe(ctx context.Context, address string, work func() error) (int, error) {
	ended := make(chan error)
	go func() { ended <- work() }()
	dialer := net.Dialer{Timeout: 10 * time.Second}
	var failed []error
	for tried := 1; ; tried++ {
		if conn, err := dialer.DialContext(ctx, "tcp", address); err != nil {
			failed = append(failed, fmt.Errorf("at %s: %w", time.Now().UTC().Format("15:04:05.000"), err))
		} else {
			_ = conn.Close() // nothing was written
		}
		select {
		case <-time.After(25 * time.Millisecond):
		case err := <-ended:
			if len(failed) > 0 {
				err = errors.Join(err, fmt.Errorf("%d of %d new connections failed, the first %w", len(failed), tried, failed[0]))
			}
			return tried, err
		}
	}
}
