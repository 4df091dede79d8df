// Package keyfilter finds the records of a key prefix in batches, so that a member sends a Table only those. It is pure.
//
// Select (select.go) serves a reader that is behind, and Outline (outline.go) remembers which batches other readers can skip.
// Tail (tail.go) holds the readers that wait at the end of the log, and tells which of them a commit concerns. None is an
// index: their memory does not depend on the data. Goal (goal.go) is the Table's side: it decides when the records add up to a state.
//
// Do not rely on this package: it may change with any release.
package keyfilter
