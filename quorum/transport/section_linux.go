package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// sendFile copies a range of a file to conn. It calls sendfile(2) itself, because package net would
// use the file's seek position, which concurrent readers share.
func sendFile(conn io.Writer, s Section) (sent int64, err error) {
	file, offset, size := s.Outer()
	from, isFile := file.(syscall.Conn)
	to, isTCP := conn.(*net.TCPConn)
	nextPart := func(left int) int { return left }
	if paced, ok := conn.(inParts); ok {
		to, isTCP = paced.to.(*net.TCPConn)
		nextPart = paced.nextPart
	}
	if !isFile || !isTCP {
		return io.Copy(conn, s)
	}
	in, err := from.SyscallConn()
	if err != nil {
		return 0, err
	}
	out, err := to.SyscallConn()
	if err != nil {
		return 0, err
	}
	position, partEnd := offset, offset
	var failed error
	send := func(out, in uintptr) (done bool) {
		for position < partEnd {
			n, err := syscall.Sendfile(int(out), int(in), &position, int(partEnd-position))
			switch {
			case errors.Is(err, syscall.EINTR):
			case errors.Is(err, syscall.EAGAIN):
				// RawConn.Write calls this function again when the socket is writable, or fails at the deadline.
				return false
			case err != nil:
				failed = os.NewSyscallError("sendfile", err)
				return true
			case n == 0: // the file has been truncated
				return true
			}
		}
		return true
	}
	var writing error
	err = in.Control(func(in uintptr) {
		sendPart := func(out uintptr) bool { return send(out, in) }
		for writing == nil && position == partEnd && position < offset+size {
			partEnd += int64(nextPart(int(offset + size - position))) // outside Write, which would keep Close waiting
			writing = out.Write(sendPart)
		}
	})
	return position - offset, errors.Join(err, writing, failed)
}
