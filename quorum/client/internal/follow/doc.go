// Package follow reads the log in order, from whichever member should serve it.
//
// A Reader's Next returns the next batches. It follows redirects and elections, and fails with
// failure.ErrLogChanged if the log no longer has what was read. Without a leader, LeaderOrCopy finds the
// newest copy among the members, to which a Reader can be pinned.
//
// The Reader decides when to stay and when to move, and its session.Stream holds the connections. Read
// reader.go first, and then the table of states in state.go.
//
// Do not rely on this package: it may change with any release.
package follow
