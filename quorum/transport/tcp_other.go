//go:build !linux

package transport

import (
	"syscall"
	"time"
)

func setUserTimeout(uintptr, time.Duration) {}

const writesAtOnce = false

func writeAtOnce(syscall.RawConn, []byte) int { return 0 }

func readable(syscall.RawConn) bool { return false }

func peerClosed(syscall.RawConn) bool { return false }

func acknowledged(syscall.RawConn) int64 { return 0 }

func unacknowledged(uintptr) int { return 0 }

func pathOf(uintptr) path { return path{} }

func unsent(syscall.RawConn) int { return 0 }

func setUnsentLimit(syscall.RawConn, int) {}

func awaitWritable(syscall.RawConn) error { return nil }
