// Package server is one member of the quorum as a process: the requests that it answers, and the goroutines, sockets and
// clock around a replica.
//
// # Who runs what
//
// Three types tell on which goroutine a line runs:
//
//   - [Loop] is what one goroutine at a time owns: the replica, the member table, the requests that wait for the replica. Its
//     methods run in that goroutine's turn (turns.go), and so does every function that is given a *Loop. Nobody else has one.
//   - server is what all goroutines share: configuration, codecs, counters, the published view. Its methods may run on any
//     goroutine. They reach the loop by one way only, Host.Post(func(l *Loop) { … }).
//   - process is the [Host] of a real member: it starts the goroutines, binds the sockets and reads the clock. Only [Run]
//     makes one. The package's tests have another, which plays a whole quorum on one goroutine (driven_test.go).
//
// So a request goes this way:
//
//	connection's goroutine   server.Handle      decodes it; answers from the view, or checks what takes a while
//	the loop                 func(l *Loop)      ask(l, request, event, then): the replica gets the event
//	the loop                 then(result)       runs once the replica has its answer, at once or much later
//	any goroutine            request.reply      encodes the answer and hands it to the connection
//
// Beside the loop run the flushes of the log, the replica's jobs (making, checking and removing snapshots), clients' reads
// of the log, and the senders of package transport, one for each peer, so that a silent peer holds up nobody else. All of
// them report with Host.Post.
//
// What others see of a member without asking its loop, such as health, metrics and the member table, is a view that the loop
// publishes after each round. So /livez can tell a hung loop, and reading costs the loop nothing.
//
// # Start and end
//
// All listeners are bound before the replica may send its first vote: a winner that nobody can reach helps nobody. They are
// closed last, when the leadership is handed over and the last parked answer is out.
//
// # Reading order
//
// host.go (what a member needs of the world), loop.go, request.go (a request and its way back), client.go and controller.go
// (what the listeners CLIENT and CONTROLLER serve), members.go, claims.go and forward.go; view.go, status.go, metrics.go and
// http.go for what people and monitoring see; open.go, process.go, listeners.go and original.go for how a process begins and ends.
//
// Do not rely on this package: it may change with any release.
package server
