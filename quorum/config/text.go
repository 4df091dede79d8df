package config

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxBytes is the size of the largest properties file that Parse reads.
const MaxBytes = 1 << 20

// decodeText decodes UTF-8 or UTF-16, and drops the invisible characters that editors and web pages
// add. To keep such a character, write an escape such as \u200b.
func decodeText(data []byte) (string, error) {
	if len(data) > MaxBytes {
		return "", fmt.Errorf("it is larger than %d bytes: is it a properties file?", MaxBytes)
	}

	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), string(data))
	if err != nil {
		return "", err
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
