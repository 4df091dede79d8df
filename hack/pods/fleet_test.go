//go:build e2e

package pods

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
	quorumclient "github.com/kraft-operator/kraft-operator/quorum/client"
)

// TestFleet is the operator's main job under hard conditions: a rolling update with default settings, TLS and a DNS cache, while every
// member has a CPU limit of 100m and a fleet of readers is connected.
func TestFleet(t *testing.T) {
	onPods(t, func(s *suite) {
		s.cacheDNS()
		s.step("install the operator", s.Install)
		s.step("the quorum forms, with a CPU limit of 100m", s.formThrottled)
		s.step("roll: a new image, under 500 readers", s.rollUnderFleet)
		s.step("read everything back", s.ReadBack)
	})
}

const (
	fleetSize   = 500
	fleetPrefix = "fleet/"
	// fleetDialsMax is how often a reader may dial, on average, for each member that restarts.
	fleetDialsMax = 10

	throttled = `{"spec":{"podTemplate":{"spec":{"containers":[{"name":"quorum","resources":{"limits":{"cpu":"100m","memory":"512Mi"}}}]}}}}`
)

func (s *suite) formThrottled(ctx context.Context) (string, error) {
	s.Load.Pause = scenario.Writers * time.Second / 20 // 20 appends a second, which leaves most of the limit to the readers
	return s.FormWith(ctx, throttled)
}

func (s *suite) rollUnderFleet(ctx context.Context) (string, error) {
	epoch, err := s.Epoch(ctx)
	if err != nil {
		return "", err
	}
	f, stop, err := s.startFleet(ctx, fleetSize)
	if err != nil {
		return "", err
	}
	defer stop()
	began := time.Now()
	if err := s.awaitFleet(ctx, f, "before"); err != nil {
		return "", err
	}
	dials := f.dials.Load()
	s.Printf("   %d readers are current after %s and %d dials", fleetSize, scenario.Seconds(time.Since(began)), dials)
	rolled, err := s.Roll(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, s.NewImage), func(p *corev1.Pod) error {
		if c := p.Spec.Containers[0]; c.Image != s.NewImage || c.Resources.Limits.Cpu().MilliValue() != 100 {
			return fmt.Errorf("%s runs %s with a CPU limit of %s", p.Name, c.Image, c.Resources.Limits.Cpu())
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	if err := s.awaitFleet(ctx, f, "after"); err != nil {
		return "", err
	}
	last, err := s.Epoch(ctx)
	if err != nil {
		return "", err
	}
	dialsEach, restarts := float64(f.dials.Load()-dials)/fleetSize, s.Voters+s.Observers
	if last != epoch+1 || dialsEach > float64(fleetDialsMax*restarts) {
		return "", fmt.Errorf("the readers' start and %d restarts caused %d elections, and the restarts %.1f dials per reader: want 1, and at most %d per restart",
			restarts, last-epoch, dialsEach, fleetDialsMax)
	}
	return fmt.Sprintf("%s; all %d readers are current, after %.1f dials each", rolled, fleetSize, dialsEach), nil
}

// fleet is tables that each have their own Client and log in with a password, as sidecars do.
type fleet struct {
	tables []atomic.Pointer[quorumclient.Table]
	dials  atomic.Int64
}

// startFleet opens all tables at once, in the background. The function stop closes them.
func (s *suite) startFleet(ctx context.Context, size int) (f *fleet, stop func(), err error) {
	dial, err := s.DialerWith(ctx, net.Dialer{}) // our client has its own timeouts
	if err != nil {
		return nil, nil, err
	}
	var secret corev1.Secret
	if err := s.Kube.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: s.Name + "-user-app"}, &secret); err != nil {
		return nil, nil, err
	}
	security := &quorumclient.Security{
		TLS:  &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12},
		User: string(secret.Data["username"]), Password: string(secret.Data["password"]),
	}
	security.TLS.RootCAs.AppendCertsFromPEM(secret.Data["ca.crt"])
	bootstrap := []string{fmt.Sprintf("%s-bootstrap.%s.svc:9092", s.Name, s.Namespace)}

	f = &fleet{tables: make([]atomic.Pointer[quorumclient.Table], size)}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for i := range f.tables {
		c := &quorumclient.Client{Security: security, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			f.dials.Add(1)
			return dial(ctx, network, address)
		}}
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) { // as a restarted container would
				if table, err := c.OpenTable(ctx, bootstrap, quorumclient.TableOptions{Prefix: fleetPrefix}); err == nil {
					f.tables[i].Store(table)
					<-ctx.Done()
					table.Close()
				}
			}
		})
	}
	return f, func() { cancel(); running.Wait() }, nil
}

// awaitFleet writes a key, and waits until every table has it.
func (s *suite) awaitFleet(ctx context.Context, f *fleet, name string) error {
	written := false
	return s.Wait(ctx, 3*time.Minute, func(ctx context.Context) (string, error) {
		if !written { // its client connects among the readers, and may time out
			if err := s.put(ctx, fleetPrefix+name, "value"); err != nil {
				return "", err
			}
			written = true
		}
		behind := len(f.tables)
		for i := range f.tables {
			if table := f.tables[i].Load(); table != nil {
				if _, found := table.Get(fleetPrefix + name); found {
					behind--
				}
			}
		}
		if behind > 0 {
			return fmt.Sprintf("%d of %d readers to be current", behind, len(f.tables)), nil
		}
		return "", nil
	})
}
