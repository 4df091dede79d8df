// Package group coordinates consumer groups: which member of a group reads the topic, and how far the group has read.
//
// There is one topic with one partition. So one member of each group reads, and the others stand by to continue where it
// stops.
//
// # Contract
//
// The quorum's leader is the only coordinator. Once everything before its epoch is committed, it calls [New] with the group
// records of earlier leaders. It then calls Step for each request and Tick at each Deadline, and carries out the Output:
// records go into the log and responses to the clients. A response marked AfterCommit is held until the records are
// committed. So a leader that was deposed without knowing it cannot assign the partition.
//
// The Coordinator's state is ahead of the log. If records cannot be appended, Revert takes their groups back to the committed
// state. When the member loses leadership it discards the Coordinator, and the next leader starts from the committed records.
// The package has no goroutines, reads no clock and does no I/O.
//
// # Stored state
//
// Each group has two records: its membership, written after each change, and its offset, written after each commit that
// changes it. Group members therefore do not notice a change of leader. Each gets a full session from the new leader.
//
// # Reading order
//
// request.go (requests and responses), coordinator.go, classic.go (the classic protocol, which all clients support),
// consumer.go (KIP-848, group.protocol=consumer in Java 4), offsets.go, admin.go, records.go.
//
// Do not rely on this package: it may change with any release.
package group
