package config

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxBytes is the size of the largest properties file that Parse reads.
const MaxBytes = 1 << 20

// decodeText decodes UTF-8 or UTF-16, and drops the invisible characters that editors and web pages
// add. To keep such a character, write an escape such as \u200b.
func decodeText(data []byte) (string, error) {
	if len(data) > MaxBytes {
		return "", fmt.Errorf("it is larger than %d bytes: is it a properties file?", MaxBytes)
	}
	var text string
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		text = decodeUTF16(data, binary.LittleEndian)
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		text = decodeUTF16(data, binary.BigEndian)
	default:
		text = string(data)
	}
	// Filter by hand, because strings.Map would silently turn invalid UTF-8 into replacement characters.
	var out []byte
	kept := 0 // text[:kept] has been processed
	for i, r := range text {
		if r == 0 {
			return "", errors.New("it holds zero bytes: expected a text file in UTF-8")
		}
		if invisible(r) {
			out = append(out, text[kept:i]...)
			kept = i + utf8.RuneLen(r)
		}
	}
	return string(out) + text[kept:], nil
}

func decodeUTF16(data []byte, order binary.ByteOrder) string {
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return string(utf16.Decode(units))
}

// invisible reports whether a character is not displayed and does not affect the text: direction
// marks, byte order marks and line-break hints. It returns false for the zero-width joiner and
// non-joiner, because Persian and emoji need them.
func invisible(r rune) bool {
	switch {
	case r == '\u00ad', r == '\u200b', r == '\u200e', r == '\u200f', r == '\ufeff':
		return true
	case r >= '\u202a' && r <= '\u202e', r >= '\u2060' && r <= '\u2069':
		return true
	}
	return false
}
