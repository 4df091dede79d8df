package program

import (
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// Screen returns w, unless that is a terminal. It then returns a writer that replaces each character which could
// change the terminal's state, or hide or reorder text, by an escape sequence such as \u202e. JSON stays valid.
func Screen(w io.Writer) io.Writer {
	if !IsTerminal(w) {
		return w
	}
	return &screen{out: w}
}

type screen struct {
	out     io.Writer
	partial []byte // the start of a character whose end is in the next write
}

func (s *screen) Write(p []byte) (int, error) {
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
