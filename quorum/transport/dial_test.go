package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A DNS server that fails or does not respond does not prevent dialing a member that was resolved
// before.
func TestNamesOutliveTheirServer(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	for _, test := range []struct {
		name   string
		answer func(ctx context.Context) ([]string, error)
		found  bool
	}{
		{"is ill", func(context.Context) ([]string, error) {
			return nil, &net.DNSError{Err: "server misbehaving", IsTemporary: true}
		}, true},
		{"is silent", func(ctx context.Context) ([]string, error) {
			select {
			case <-ctx.Done():
			case <-t.Context().Done(): // the query outlives the dial
			}
			return nil, &net.DNSError{Err: "i/o timeout", IsTimeout: true}
		}, true},
		{"cannot be asked", func(context.Context) ([]string, error) { return nil, errors.New("too many open files") }, true},
		{"knows no such name any more", func(context.Context) ([]string, error) {
			return nil, &net.DNSError{Err: "no such host", IsNotFound: true}
		}, false},
		{"names another address", func(context.Context) ([]string, error) { return []string{"127.0.0.2"}, nil }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			answer := func(context.Context) ([]string, error) { return []string{"127.0.0.1"}, nil }
			d := &Dialer{Lookup: func(ctx context.Context, _ string) ([]string, error) { return answer(ctx) }}
			dial := func() error {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				conn, err := d.Dial(ctx, "tcp", net.JoinHostPort("q-1.example", port))
				if err == nil {
					_ = conn.Close()
				}
				return err
			}
			if err := dial(); err != nil {
				t.Fatal(err)
			}
			answer = test.answer
			if err := dial(); (err == nil) != test.found {
				t.Errorf("then: %v, want a connection: %t", err, test.found)
			}
			if err := new(Dialer{Lookup: d.Lookup}).dialOnce(t, port); test.found && err == nil {
				t.Error("a name that was never found led somewhere")
			}
		})
	}
}

func (d *Dialer) dialOnce(t *testing.T, port string) error {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := d.Dial(ctx, "tcp", net.JoinHostPort("q-1.example", port))
	return err
}

func TestSlowDNSReplacesACachedAddressWithoutHoldingUpTheDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &Dialer{known: map[string][]string{"q": {"old"}}}
		d.Lookup = func(ctx context.Context, _ string) ([]string, error) {
			time.Sleep(6 * time.Second)
			return []string{"new"}, ctx.Err()
		}

		for _, want := range []string{"old", "new"} {
			ctx, cancel := context.WithCancel(t.Context())
			began := time.Now()
			hosts, err := d.lookup(ctx, "q")
			cancel()
			if took := time.Since(began); !slices.Equal(hosts, []string{want}) || took >= time.Second {
				t.Errorf("got %v, %v after %v; want %s within a second", hosts, err, took, want)
			}
			time.Sleep(6 * time.Second)
		}
	})
}

func TestADialWithoutADeadlineGetsPastBadAddresses(t *testing.T) {
	errRefused := errors.New("refused")
	for _, c := range []struct {
		hosts []string
		took  time.Duration
		err   error
	}{
		{hosts: []string{"drops", "drops", "accepts"}, took: 2 * leastDial},
		{hosts: []string{"refuses", "accepts"}},
		{hosts: []string{"distant", "drops", "refuses"}, took: time.Second},
		{hosts: []string{"accepts too late", "accepts"}, took: leastDial},
		{hosts: []string{"refuses", "refuses"}, err: errRefused},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			conn, err := dialStaggered(t.Context(), c.hosts, func(ctx context.Context, host string) (net.Conn, error) {
				switch host {
				case "refuses":
					return nil, errRefused
				case "drops":
					<-ctx.Done()
					return nil, ctx.Err()
				case "accepts too late":
					<-ctx.Done()
				case "distant":
					time.Sleep(time.Second)
				}
				near, far := net.Pipe()
				go func() { _, _ = io.ReadAll(far) }() // the bubble fails if near stays open
				return near, nil
			})

			if took := time.Since(began); took != c.took || !errors.Is(err, c.err) {
				t.Errorf("%q: got %v after %v, want %v after %v", c.hosts, err, took, c.err, c.took)
			}
			if err == nil {
				_ = conn.Close()
			}
		})
	}
}
