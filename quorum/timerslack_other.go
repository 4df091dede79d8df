//go:build !linux

package main

// relaxTimers does nothing on systems other than Linux.
func relaxTimers() {}
