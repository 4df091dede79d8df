// Package server runs one member of the quorum as a process. It adds request handlers, goroutines, sockets and the clock
// to a replica.
//
// # Concurrency
//
// The receiver of a method shows where it runs:
//
//   - [Loop] holds the replica, the member table and the requests that wait for the replica. One goroutine at a time owns
//     it (ownership.go), and only functions that run on the loop are given a *Loop.
//   - server holds what all goroutines share: configuration, codecs, counters and the published view. Its methods may run
//     on any goroutine, and reach the loop only through Host.Post.
//   - process is the [Host]. It starts the goroutines, binds the sockets and reads the clock.
//
// A request takes this path:
//
//	connection's goroutine   server.handle      decodes it; responds from the view, or does slow validation
//	the loop                 func(l *Loop)      ask(l, request, event, then) passes the event to the replica
//	the loop                 then(result)       runs when the replica has the result, immediately or later
//	any goroutine            request.reply      encodes the response and hands it to the connection
//
// Log flushes, snapshot jobs, reads for clients and observers, and the senders to peers run in the background, and report
// their results with Host.Post. Each peer has its own sender, so a silent peer does not delay the others.
//
// After each round the loop publishes a view (package published). Probes, metrics and status (package admin) read only
// that, so they cost the loop nothing and /livez can detect a stuck loop.
//
// # Startup and shutdown
//
// All listeners are bound before the replica may request a vote, since a leader must be reachable. They are closed last,
// after the handoff or the wait for readers (shutdown.go), and the last response.
//
// # Reading order
//
// host.go, loop.go and request.go are the frame. client.go and controller.go handle the requests of the CLIENT and
// CONTROLLER listeners. Package fetch serves all reads but a voter's, when package schedule lets it, and reads.go connects
// both. open.go, process.go and listeners.go start and stop the process. forward_reads.go gets the leader's
// response for a client that keeps asking this member. fencing.go and firststart.go connect package fencing to the network. Package access
// authenticates and authorizes callers.
//
// Do not rely on this package: it may change with any release.
package server
