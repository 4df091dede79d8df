// Package inspect reads a member's data directory without opening it: Inspect decodes one file for `quorum dump`,
// and Verify checks all files and that they agree for `quorum verify`.
//
// It locks and changes nothing, so it can run next to a member, and it continues after damage. The rules that decide
// whether a member starts are in package storage (checker.go), and Verify applies the same ones. Its tests are in
// that package too, because they compare both on the same directories.
//
// Do not rely on this package: it may change with any release.
package inspect
