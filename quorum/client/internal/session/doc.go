// Package session owns a client's connections to the members. It opens them and logs in, keeps idle
// ones, searches for the leader, and retries. It knows nothing of records or offsets.
//
// The Tables of one Client share a session, and a Log has its own. Each of them has a Requester, and
// asks it for what it needs:
//
//   - A request to the leader: TakeSlot, and then OnLeader, which calls a function with a Conn until
//     that succeeds or fails for good. Conn.ExpectCalls keeps a connection open for the next one.
//   - A connection for reading: NewStream. Its AtLeader connects to the leader, and its Do stays at the
//     present member. MoveTo, LeaveFor and FallBack start a move to another member, and ContinueMove
//     completes it. The reader repeats its attempts with Retry.
//   - The end of the log through another member than the leader: Stream.Relay and RelayAside.
//   - A member that can serve a read without a leader: FindCopy.
//   - The reason for a timeout: Interrupted, Trouble and Explain.
//
// WithConn opens one connection outside of any session, for the requests to CONTROLLER listeners.
//
// A caller may use a Conn only within the function that has received it, except for that of FindCopy.
// To change this package, begin with the invariants in session.go, and then read pool.go and opening.go.
// ADR 32 has the reasons.
//
// Do not rely on this package: it may change with any release.
package session
