// Package keyfiles maps the keys below a prefix to files, for `quorum sync` and `quorum apply`.
// paths.go decides which keys are paths, and limits.go how many. dir.go and version.go write a directory
// in the kubelet's layout, and contents.go compares two states of it. repair.go undoes changes by other
// programs, metadata.go detects them, and strays.go keeps the files that those programs have added.
// leftovers.go removes old versions, and replaced.go takes over a directory that has replaced the open
// one. read.go reads any directory, source.go and folders.go follow the links to it and within it, and
// selection.go decides which of its files are data.
//
// Every read and write of a file goes through an os.Root, so neither a key nor a link can lead out of the directory.
//
// Do not rely on this package: it may change with any release.
package keyfiles
