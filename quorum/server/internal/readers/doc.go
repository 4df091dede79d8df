// Package readers decides at which member each consumer reads.
//
// A reader is a client connection that has fetched recently. Every member counts its readers and reports the count in
// its own Fetch. The leader builds the pool, the list of members that are in sync with their counts, and returns it to
// every replica about once a second. Each member runs a [Balancer] on its copy of the pool, and moves a reader by naming
// a preferred read replica (KIP-392) in a Fetch response:
//
//   - Consumers start at the leader, which sends each to the least loaded member of the best rank (see rank).
//   - A Table may start at any member. That sends it to a member of a better rank: before a large load, or after a small one.
//   - A member with more than its share moves readers to one with less, which fills new observers. Without observers,
//     it spreads Tables over all voters, after their first load.
//   - A member that is missing from the pool, because it lags or is stopping, moves all its readers away: a Table to the
//     member of its standby connection. A stopping member serves a Table that has none while it connects (see drain.go).
//   - Apart from that, a follower keeps the readers that an election has left there, unless the mode or their rack names the leader.
//   - A full member sends new readers elsewhere, and refuses them if it cannot.
//   - A member that has just restarted is sent only Tables, unless it leads or is the only choice (see warmup.go).
//   - A client that may stall on a redirect stays at the leader, unless it is full or outside the client's rack (see refresh.go).
//   - A client that would wait for a member that has gone reads at the leader whenever that has room (see sticky.go).
//
// The package does no I/O and reads no clock. See docs/adr/0025-every-member-places-readers-from-a-shared-pool.md for the alternatives.
//
// Do not rely on this package: it may change with any release.
package readers
