package transport

import (
	"errors"
	"fmt"
	"io"
	"syscall"
)

// ErrUnreadable means that a connection was closed in the middle of a response because a file was
// truncated or its disk failed.
var ErrUnreadable = errors.New("a file to be sent cannot be read")

// Section is a byte range of a file, like io.SectionReader. If Outer returns no real file, it is sent through a buffer.
type Section interface {
	io.Reader
	Size() int64
	Outer() (file io.ReaderAt, offset, size int64)
	Close()
}

// sendSection sends a whole section or fails. For a real file the kernel copies the data directly.
func sendSection(conn io.Writer, s Section) error {
	sent, err := sendFile(conn, s)
	if err == nil && sent < s.Size() {
		err = io.ErrUnexpectedEOF
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.EIO) {
		err = fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if err != nil {
		return fmt.Errorf("after %d of %d bytes of a file: %w", sent, s.Size(), err)
	}
	return nil
}
