//go:build !linux

package vfs

// WriteBack does nothing on systems other than Linux.
func WriteBack(File, int64, int64) {}

// DropCache does nothing on systems other than Linux.
func DropCache(File, int64, int64) {}

// Shrink does nothing on systems other than Linux.
func Shrink(File, *Pacer) {}
