package transport

import (
	"context"
	"errors"
	"net"
	"testing"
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
			<-ctx.Done()
			return nil, &net.DNSError{Err: ctx.Err().Error(), IsTimeout: true}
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
