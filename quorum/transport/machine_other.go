//go:build !linux

package transport

import "syscall"

func hideFromListener(string, string, syscall.RawConn) error { return nil }
