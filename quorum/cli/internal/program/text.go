package program

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A record as a line of text is KEY, a tab, VALUE, or only KEY for a tombstone. A key or value that
// would break the line or a terminal is quoted as in a shell: $'two\nlines'. All others are written
// as they are. This lets `quorum append` restore the exact bytes from the output of `quorum read`.
// Input is unquoted only if quoteText would have written exactly that text; anything else is literal,
// even if it looks quoted.

// QuoteText formats a key or a value for a line of text, and quotes it if necessary.
func QuoteText(b []byte, key bool) string {
	s := string(b)
	if PlainText(s, key) {
		if _, taken := UnquoteText(s, key); !taken {
			return s
		}
	}
	return DollarQuote(s)
}

// PlainText reports whether text needs no quoting: it is valid UTF-8, and has no line or field
// separator, control character or byte order mark.
func PlainText(s string, key bool) bool {
	// A blank key needs quotes, because `quorum append` skips lines that look empty.
	if !utf8.ValidString(s) || key && strings.TrimSpace(s) == "" {
		return false
	}
	return !strings.ContainsFunc(s, func(r rune) bool {
		return r == '\ufeff' || unicode.IsControl(r) && (r != '\t' || key)
	})
}

// UnquoteText reverses quoteText. It returns false for text that quoteText would not have produced by
// quoting.
func UnquoteText(s string, key bool) (string, bool) {
	inner, ok := strings.CutPrefix(s, "$'")
	if !ok || !strings.HasSuffix(inner, "'") {
		return "", false
	}
	inner = inner[:len(inner)-1]
	var b strings.Builder
	for i := 0; i < len(inner); i++ {
		if inner[i] != '\\' {
			b.WriteByte(inner[i])
			continue
		}
		i++
		if i == len(inner) {
			return "", false
		}
		switch inner[i] {
		case 'n':
			b.WriteByte('\n')
		case 't':
			b.WriteByte('\t')
		case 'r':
			b.WriteByte('\r')
		case 'x':
			n, err := strconv.ParseUint(inner[i+1:min(i+3, len(inner))], 16, 8)
			if err != nil {
				return "", false
			}
			b.WriteByte(byte(n))
			i += 2
		default:
			b.WriteByte(inner[i])
		}
	}
	raw := b.String()
	if DollarQuote(raw) != s {
		return "", false
	}
	if PlainText(raw, key) {
		// quoteText quotes plain text only if it looks like quoted text itself. Otherwise s did not come from
		// quoteText.
		if _, taken := UnquoteText(raw, key); !taken {
			return "", false
		}
	}
	return raw, true
}

// DollarQuote quotes arbitrary bytes in the $'…' syntax of bash, zsh and ksh.
func DollarQuote(s string) string {
	var b strings.Builder
	b.WriteString("$'")
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\\' || r == '\'':
			b.WriteByte('\\')
			b.WriteByte(s[i])
		case r == utf8.RuneError && size == 1, r == '\ufeff', unicode.IsControl(r):
			for _, c := range []byte(s[i : i+size]) {
				b.WriteString(`\x` + strconv.FormatUint(uint64(c)|0x100, 16)[1:])
			}
		default:
			b.WriteString(s[i : i+size])
		}
		i += size
	}
	b.WriteByte('\'')
	return b.String()
}

// TextOrNil returns b as a JSON string, or null.
func TextOrNil(b []byte) *string {
	if b == nil {
		return nil
	}
	return new(string(b))
}

// Plural returns a count with its noun.
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
