package server

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

// Idle connections that fill the HEALTH listener must not block a probe, or the kubelet would restart
// the member.
func TestSilentConnectionsDoNotBlockProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(time.Millisecond)
		ln, err := network.Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		h := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })}
		served := make(chan error, 1)
		go func() { served <- h.Serve(limitListener(ln, 3)) }()
		defer func() {
			_ = h.Close()
			if err := <-served; !errors.Is(err, http.ErrServerClosed) {
				t.Error(err)
			}
		}()

		var held []net.Conn
		for range 3 {
			c, err := network.Dial(t.Context(), "tcp", ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_, _ = io.WriteString(c, "GET / HT")
			held = append(held, c)
		}
		client := network.HTTPClient()
		client.Timeout = 10 * time.Second
		answer, err := client.Get("http://" + ln.Addr().String())
		if err != nil {
			t.Fatalf("a probe was not answered: %v", err)
		}
		answer.Body.Close()
		open := 0
		for _, c := range held {
			_ = c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
			if _, err := c.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
				open++
			}
		}
		if open != 2 {
			t.Errorf("%d of 3 connections are left, want 2: one is evicted", open)
		}
	})
}
