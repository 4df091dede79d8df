// Package keyfilter finds the records of a key prefix in batches, so that a member sends a Table only those. It is pure.
//
// Select (select.go) serves a reader that is behind. Tail (tail.go) holds the readers that wait at the end of the log, and
// tells which of them a commit concerns. Neither is an index: both work on one bounded read of the log at a time.
//
// Do not rely on this package: it may change with any release.
package keyfilter
