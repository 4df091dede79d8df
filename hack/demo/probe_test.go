package main

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestProbeTellsOfARefusedConnection(t *testing.T) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address, nothing := listener.Addr().String(), func() error { return nil }
	if tried, err := probe(t.Context(), address, nothing); tried == 0 || err != nil {
		t.Errorf("with a listener: %d connections, %v", tried, err)
	}
	_ = listener.Close()
	if _, err := probe(t.Context(), address, nothing); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("without a listener: %v, want a refused connection", err)
	}
}
