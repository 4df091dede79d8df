// Package inspect reads a member's data directory without calling storage.Open. Inspect decodes one
// file, for `quorum dump`. Verify checks each file and that the files agree, for `quorum verify`.
//
// The package locks and changes nothing, so it can run next to a member, and it continues after
// damage. The rules that decide whether a member starts are in package storage (checker.go), and
// Verify applies the same ones. The tests of Verify are in package storage too, because they compare
// it with storage.Open on the same directories.
//
// Do not rely on this package: it may change with any release.
package inspect
