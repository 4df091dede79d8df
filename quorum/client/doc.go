// Package client is the Go client of a quorum. The command line and the operator use it too.
//
//   - Load configures a Client from a user's Secret or client.properties.
//   - A Table holds the current value of each key in memory: Get, List, Watch, and writes with compare-and-set.
//   - A Log appends records and reads their history. Any Kafka client can do the same; this one follows a failover within a
//     second, has an idle timeout, and reports the members' errors when it times out.
//   - With AllowStale, both read from one member if the quorum has lost its majority.
//   - DescribeQuorum, AddVoter and RemoveVoter query the leader through CONTROLLER listeners, like Kafka's quorum tools.
//   - Status, Look and Agree query members for their own view (HEALTH). Handoff moves the leadership (ADMIN).
//
// Every call ends with its context. The outcome of an interrupted append is unknown: it may still be committed.
//
// Others may rely on this package: what it exports keeps working in later releases, and with older and newer quorums. The same
// holds for quorum/status, quorum/raft, api/v1alpha1 and controllers/quorumtest, and for no other package of this module.
package client
