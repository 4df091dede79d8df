// Package transport moves frames over connections without interpreting them.
//
//   - Server accepts connections on one listener, enforces limits, and passes each frame to a handler. Kafka clients
//     pipeline requests, so responses are sent in request order regardless of the order in which handlers finish. Part of
//     a response may be a file section, which the kernel sends without a copy in user space.
//   - Unauthenticated limits the connections that have not authenticated yet. They compute in turns (turns.go), and for at
//     most half of the time (duty.go).
//   - Peers sends the core's requests to other members, over one connection each, and reports the results. It also reports
//     that a member's process has exited (reconnect.go) or that its machine is dead (machine.go).
//
// Close waits until all goroutines have exited.
//
// Do not rely on this package: it may change with any release.
package transport
