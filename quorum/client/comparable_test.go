package client

// These types are comparable, and programs may rely on that. A new field that is a slice, a map or a func
// breaks that.
var _ = []func(){
	comparableIs[Endpoint],
	comparableIs[Error],
	comparableIs[Log],
}

func comparableIs[T comparable]() {}
