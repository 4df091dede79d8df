// Package raft implements KRaft, Kafka's pull-based Raft (KIP-595, 630, 853, 996, 1166), as a state machine without I/O.
//
// # Contract of the driver
//
// This package is called the core. The code that uses it and does the I/O is called the driver.
//
// One goroutine owns a Node. For each event it calls Step(now, event) and Ready, does the work in the order of Ready's
// fields, and calls Advance. When the instant returned by Node.Deadline has come, it calls Step with Deadline.
//
//  1. Persist must be durable before any other work of the same Ready is done, so that a vote is never forgotten. If the
//     write was slow, Persisted must be the next event.
//  2. Truncate comes before Appends, and Appends before Flush. Install, Truncate and Lacks must be
//     durable before the driver does the next field. On a full disk the driver may skip Lacks, which
//     the Node then remembers only until the process exits. EpochStart need not be durable, because
//     the driver can read the epochs from the log after a restart. Flush and Verify run in the
//     background, and the driver reports their results with Flushed and SnapshotVerified.
//  3. Answers and Sends leave only after Persist and the writes of rule 2. They need not wait for
//     the fsync of Appends: the core holds back whatever depends on it.
//  4. After a Fatal the process exits without doing the other work of that Ready.
//  5. The driver validates fetched bytes before it tells the core about them, and keeps them until the next Ready. It drops
//     the bytes that this Ready does not refer to.
//  6. Before sending to a destination whose previous request has no outcome yet, the driver closes
//     that connection. So a connection has at most one outstanding request, and responses arrive in
//     order. ApiVersions checks which member is at an address now, so it always uses a new
//     connection. The receiver gives each connection a ConnID of its own. Otherwise a leader could
//     take an old Fetch for the confirmation of a Barrier, and serve a stale read.
//  7. The driver may at any time snapshot records below Settled, ending at a batch boundary, and delete the log that a
//     snapshot covers. It reports both, with SnapshotCreated and Cleaned.
//  8. Messages that have already arrived are delivered before a Deadline that is due, so that a late wake-up does not look
//     like a silent leader. A leader checks its check-quorum timer before any event by itself.
//  9. The core assumes that no other process runs on a copy of its disk. A driver that checks this at start-up sets
//     Config.HoldElections, and sends Hold{} when the check has passed.
//  10. The driver responds to ApiVersions itself, with Config.KRaft, or with no range if
//     Config.ObserverOnly is set. The core would respond with an error, and no leader could then
//     add this replica as a voter.
//
// The core knows positions (offset, epoch, size), never payload bytes. It has no clock, socket, disk, goroutine or logger.
// It is deterministic: all randomness comes from Config.Rand, and it never iterates over a map.
//
// # Guarantees
//
//   - An epoch has at most one leader. A replica votes once per epoch, and persists the vote before it responds.
//   - A record is committed when it is on the disks of a majority of the voters, together with the
//     first record of the leader's epoch. The voters are the last set in the leader's log at that
//     moment, even if that set is not committed. One Ready can report a commit under one set, and
//     append the next set.
//   - Committed records are never truncated: a follower leaves a leader that asks for that.
//   - Only flushed records count: for the leader's share in the high watermark, for the offset in a Fetch (except on
//     observer-only replicas, which never count), and for acknowledging a write.
//   - At most one batch group (8 MiB) is unsynced, so that recovery can tell a torn tail from corruption.
//   - A write is acknowledged only if it is in the log, with its epoch, below the high watermark, even across a change of
//     leader. A write with an unknown result gets NOT_LEADER_OR_FOLLOWER.
//   - Observers only replicate, and get only committed records. They never count for a commit or for check-quorum, and
//     never campaign.
//   - The voter set changes by one voter at a time, and each change waits for the previous one to commit. A new voter must
//     be caught up and reachable. A leader commits its own removal without counting itself, and then hands off.
//   - A snapshot never replaces committed records. A log that does not start at 0 starts at the end of a snapshot.
//   - No message makes a replica exit, except permanent rejections by its leader. A message that contradicts a known
//     leader or committed records is ignored.
//   - No message can exhaust the epochs or the offsets, and neither wraps around (limits.go).
//   - A request goes to the address where its receiver last responded (internal/addrbook). A sole bootstrap server may be a
//     name for all members, so it is only a fallback.
//   - A timer whose expiry would do nothing sets no deadline, so the driver never spins.
//
// After each step, invariants.go checks what a single replica can check.
//
// # Differences from Kafka
//
// All of these are compatible with Kafka peers.
//
// Replication:
//
//   - The high watermark waits for the leader's own fsync, which runs in parallel with replication.
//   - During a slow fsync a follower sends keep-alive fetches, and does not campaign.
//   - A request does not time out while its response is arriving. The fetch timer of a voter still waits for all of it.
//   - A voter's first Fetch from below what it has acknowledged gets no records (rollback.go).
//   - At most 1024 fetches are parked, and a replica's new Fetch completes its previous one. Parked fetches fail whenever
//     the leader steps down. A Fetch with the leader's own id gets INVALID_REQUEST.
//   - A former leader that is shutting down still serves its committed records to observers (drain.go).
//   - A follower accepts a snapshot that is behind its log in vote order, if it loses no committed record. A log that
//     starts at 0 is never replaced because an epoch is missing from it. While a snapshot is verified, the follower
//     requests its last byte as a keep-alive.
//   - A second leader for an epoch, a lower high watermark or a truncation of committed records is rejected, not fatal.
//   - Above epoch 2^30, a request that is far ahead gets UNKNOWN_LEADER_EPOCH, and a response that is very far ahead is
//     ignored.
//
// Elections:
//
//   - A refused connection to the leader, or the driver's report that its machine is dead, starts an election at once. In any
//     failover, rejected pre-votes and split votes are retried quickly, and a prospective yields to a better one (failover.go).
//   - EndQuorumEpoch carries endpoints and makes followers grant pre-votes. The first successor skips its pre-vote. If no
//     election follows within 150 ms, the resigned leader names the next successor first.
//   - A handoff checks that the target is reachable, pauses writes, and waits for the target to catch up. A leader hands
//     off by itself if its disk is nearly full or much slower than the others'.
//   - After a slow write of quorum-state, timers restart and are lengthened by that delay.
//   - A process grants no new vote in the epoch that it read from disk, since a rollback may have erased one.
//   - A replica that voted for itself and then learned of a leader restarts as a follower, not as a candidate.
//   - A follower whose leader is silent for a fetch timeout grants pre-votes even if it does not know that it is a voter.
//   - An observer enters a later epoch without a leader only to grant a vote. Otherwise it responds in the candidate's
//     epoch and names no leader.
//   - The check-quorum window starts when a majority was last seen, and restarts after a change of voters.
//
// Finding peers:
//
//   - The back-off doubles while a destination keeps failing.
//   - After a Fetch times out, all bootstrap servers are probed with ApiVersions, and the next Fetch goes to one that
//     responds. A follower returns to its leader when that sends BeginQuorumEpoch.
//   - A candidate or a resigned leader also asks the bootstrap servers for the leader if none announces itself.
//   - A new leader does not write its own new address into the voter set. A follower that reached it there asks for that.
//
// Membership:
//
//   - A new voter must have been caught up within the last fetch timeout. A removed voter does not rejoin by itself,
//     unless it restarts after a snapshot has replaced its removal. A voter's own update gives way to an addition or removal.
//   - A removed leader steps down when its removal commits, even if the request has timed out. Unless it is shutting down,
//     it stays while a disk rollback leaves no majority with all committed records.
//   - A replica whose removal may exist only in its own log still campaigns, without counting itself. Otherwise a quorum
//     could be left without an electable replica (see electable in voters.go).
//   - An UpdateRaftVoter that gets INVALID_REQUEST is retried later, and is not fatal.
//
// # Reading order
//
// types.go, event.go, ready.go and config.go are the API, with the event ChangeVoters in
// changevoters.go. node.go is the main loop, and roles.go has every role transition. Then read
// timeouts.go, election.go, failover.go, epoch.go (BeginQuorumEpoch, EndQuorumEpoch), fetch.go
// (follower), replicate.go and linger.go (leader), history.go (log divergence), snapshot.go,
// watermark.go (commit rule), propose.go (writes), voters.go (voter sets), membership.go,
// newcomer.go and changevoters.go (their changes on the leader), join.go (on followers),
// handoff.go, leave.go, drain.go, conn.go (requests in flight), discovery.go (where requests go),
// rollback.go (disk rollbacks) and limits.go.
//
// testdata/scripts holds golden scripts, each with one scenario. Start with election, prevote, fast_failover,
// divergence_two_epochs and handoff_three_voters. The ids in their names
// are explained in hack/verify/testdata/conformance.md.
//
// Others may rely on this package: its exported names stay compatible in later releases.
package raft
