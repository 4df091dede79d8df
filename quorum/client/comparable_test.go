package client

// These types were comparable in 0.1.0 and must stay so. A new field that is a slice, a map or a func
// breaks that.
var _ = []func(){
	comparableIs[Endpoint],
	comparableIs[Error],
	comparableIs[Log],
}

func comparableIs[T comparable]() {}
