// Package schedule decides when a member reads its log for anything but a voter, and when it sends the result. Consensus goes
// first: observers, the backup, Tables and Kafka consumers get the CPU time, disk and network that it leaves.
//
// The Scheduler holds the replica's only Reader. A caller gets it only inside one of these methods:
//
//   - [Ticket.Read] is for a read whose result is sent as it is. Unless the response is small, the ticket must first get a
//     turn on the network. A response that waits for its turn holds no memory, and has cost no read.
//   - [Scheduler.Decode] is for records that a scan for a prefix must decode. Unless they were just committed, it waits for CPU
//     time, as [Scheduler.Search] does.
//
// Voters never wait. The Scheduler only learns of their large responses, so that it can make room for them.
//
// Start with link.go, which decides how many responses may be sent at once. transfers.go measures them for it, and queue.go decides
// which response is next. Those three are pure. turns.go adds the lock and the timers, ticket.go is one request's side, and
// cpu.go limits the CPU time. See docs/adr/0045-consensus-goes-first-on-the-network.md.
//
// Do not rely on this package: it may change with any release.
package schedule
