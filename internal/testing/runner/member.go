package runner

import (
	"fmt"
	"math/rand/v2"
)

// NewAddress returns a random loopback address. A member that has its own can use the usual ports, which stay free while it is down.
func NewAddress() string {
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
}

// Listeners returns the lines of a member's configuration that open the usual ports at an address, also
// without TLS.
func Listeners(address string) string {
	return fmt.Sprintf("listeners=CONTROLLER://%[1]s:9093,CLIENT://%[1]s:9092,ADMIN://%[1]s:9091,HEALTH://%[1]s:8080\n"+
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT,ADMIN:PLAINTEXT", address)
}
