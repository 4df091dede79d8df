package program

import (
	"fmt"
	"io"
	"os"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// protect returns a writer that replaces each character which could change a terminal's state, or hide or reorder text, by an
// escape sequence such as \u202e. JSON stays valid. MainOf applies it to standard error even if that is a file, which a user
// will later print. Commands therefore write the text of users and servers as it is.
func protect(f *os.File) io.Writer { return &screen{out: f} }

// protectTerminal is protect for standard output, whose data must reach a file or a pipe unchanged.
func protectTerminal(f *os.File) io.Writer {
	if !IsTerminal(f) {
		return f
	}
	return protect(f)
}

// unprotected returns the stream behind the result of protect.
func unprotected(w io.Writer) io.Writer {
	if s, ok := w.(*screen); ok {
		return s.out
	}
	return w
}

// IsTerminal reports whether an output stream is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := unprotected(w).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// screen is safe for concurrent use, like the file that it replaces.
type screen struct {
	out io.Writer

	mu      sync.Mutex
	partial []byte // the start of a character whose end is in the next write
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partial = append(s.partial, p...)
	var shown []byte
	for utf8.FullRune(s.partial) {
		r, size := utf8.DecodeRune(s.partial)
		if misleads(r) {
			shown = fmt.Appendf(shown, `\u%04x`, r)
		} else {
			shown = utf8.AppendRune(shown, r)
		}
		s.partial = s.partial[size:]
	}
	_, err := s.out.Write(shown)
	return len(p), err
}

// misleads reports whether r is a control character other than a tab or newline, a line separator, or starts or ends a
// change of the writing direction.
func misleads(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t' || '\u2028' <= r && r <= '\u202e' || '\u2066' <= r && r <= '\u2069'
}
