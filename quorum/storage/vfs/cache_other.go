//go:build !linux

package vfs

// WriteBack does nothing here.
func WriteBack(File, int64, int64) {}

// DropCache does nothing here.
func DropCache(File, int64, int64) {}

// Shrink does nothing here.
func Shrink(File, func() bool) {}
