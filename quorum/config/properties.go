package config

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/kraft-operator/kraft-operator/quorum/internal/javaprops"
)

// property is one key of a properties file with the line it began on.
type property struct {
	key, value string
	line       int
}

// readProperties reads Java's properties syntax: # and ! comments, a key ended by =, : or white space, backslash
// escapes, and lines continued by a backslash at their end. White space at either end of a key or value is dropped, also
// the no-break spaces that come with text from a web page.
func readProperties(data string) ([]property, error) {
	var out []property
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(data), "\n")
	for i := 0; i < len(lines); i++ {
		first := i + 1
		line := strings.TrimLeftFunc(lines[i], unicode.IsSpace)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		for continued(line) {
			line = line[:len(line)-1]
			if i+1 == len(lines) {
				break
			}
			i++
			line += strings.TrimLeftFunc(lines[i], unicode.IsSpace)
		}
		key, rest := splitKey(line)
		k, err := javaprops.Unescape(key)
		if err != nil {
			return nil, fmt.Errorf("line %d: key %q: %w", first, key, err)
		}
		v, err := javaprops.Unescape(rest)
		if err != nil {
			return nil, fmt.Errorf("line %d: %s=%q: %w", first, k, rest, err)
		}
		out = append(out, property{k, v, first})
	}
	return out, nil
}

// ReadProperties reads any file in Java's properties syntax, without checking its keys. As in Java,
// the last value of a repeated key wins.
func ReadProperties(data []byte) (map[string]string, error) {
	text, err := decodeText(data)
	if err != nil {
		return nil, err
	}
	properties, err := readProperties(text)
	// Keep only the line number and the cause. The full error quotes the line, which may contain a
	// password.
	if err != nil {
		line, _, _ := strings.Cut(err.Error(), ":")
		return nil, fmt.Errorf("%s: %w", line, errors.Unwrap(err))
	}
	values := make(map[string]string, len(properties))
	for _, p := range properties {
		values[p.key] = strings.TrimRightFunc(p.value, unicode.IsSpace)
	}
	return values, nil
}

// continued reports whether the line ends in an odd number of backslashes.
func continued(line string) bool {
	n := len(line) - len(strings.TrimRight(line, `\`))
	return n%2 == 1
}

// splitKey cuts a line into key and value at the first unescaped separator: =, : or white space. White
// space around a single = or : counts as part of the separator.
func splitKey(line string) (key, value string) {
	end := len(line)
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
		} else if strings.IndexByte("=: \t\f", line[i]) >= 0 {
			end = i
			break
		}
	}
	value = strings.TrimLeftFunc(line[end:], unicode.IsSpace)
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = strings.TrimLeftFunc(value[1:], unicode.IsSpace)
	}
	return strings.TrimRightFunc(line[:end], func(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) }), value
}

// escape is the inverse of javaprops.Unescape.
func escape(s string, key bool) string {
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == '\\':
			b.WriteString(`\\`)
		case r == '\t':
			b.WriteString(`\t`)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\f':
			b.WriteString(`\f`)
		case r == ' ' && (key || i == 0), key && strings.ContainsRune("=:#!", r):
			b.WriteByte('\\')
			b.WriteRune(r)
		// Written literally, these characters would be dropped or rejected when the file is read.
		case r == 0, invisible(r), i == 0 && unicode.IsSpace(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
