//go:build !linux

package transport

import "io"

func sendFile(conn io.Writer, s Section) (sent int64, err error) { return io.Copy(conn, s) }
