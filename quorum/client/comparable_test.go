package client

import "github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"

// These types are comparable, and programs may rely on that. A new field that is a slice, a map or a func
// breaks that.
var _ = []func(){
	comparableIs[Endpoint],
	comparableIs[failure.Error],
	comparableIs[Log],
}

func comparableIs[T comparable]() {}
