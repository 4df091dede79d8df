// Package javaprops decodes the escapes of Java's properties files, for the configuration and meta.properties.
//
// Do not rely on this package: it may change with any release.
package javaprops

import (
	"errors"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Unescape resolves the backslash escapes in a key or value, as java.util.Properties does.
func Unescape(s string) (string, error) {
	if !utf8.ValidString(s) {
		return "", errors.New("expected UTF-8")
	}
	if strings.IndexByte(s, '\\') < 0 {
		return s, nil
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			b.WriteByte(s[i])
			continue
		}
		i++
		switch s[i] {
		case 't':
			b.WriteByte('\t')
		case 'n':
			b.WriteByte('\n')
		case 'r':
			b.WriteByte('\r')
		case 'f':
			b.WriteByte('\f')
		case 'u':
			if i+5 > len(s) {
				return "", errors.New(`expected four hexadecimal digits after \u`)
			}
			r, err := strconv.ParseUint(s[i+1:i+5], 16, 16)
			if err != nil {
				return "", errors.New(`expected four hexadecimal digits after \u`)
			}
			i += 4
			if pair, ok := surrogatePair(rune(r), s[i+1:]); ok {
				b.WriteRune(pair)
				i += len(`\uXXXX`)
			} else {
				b.WriteRune(rune(r))
			}
		default:
			b.WriteByte(s[i])
		}
	}
	return b.String(), nil
}

// surrogatePair combines first with the escape at the start of rest. Java writes a character above U+FFFF as two escapes.
func surrogatePair(first rune, rest string) (rune, bool) {
	digits, ok := strings.CutPrefix(rest, `\u`)
	if !ok || len(digits) < 4 {
		return 0, false
	}
	second, err := strconv.ParseUint(digits[:4], 16, 16)
	pair := utf16.DecodeRune(first, rune(second))
	return pair, err == nil && pair != utf8.RuneError
}
