// Package shellquote builds the commands that messages ask a user to paste into a shell. A value in such a
// command may come from outside, for example from a backup store or a volume, and must reach the program
// as one argument without being interpreted.
//
// The package is pure, and the operator, the kubectl plugin and the quorum binary all use it.
package shellquote

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Command formats a command like fmt.Sprintf, and passes every value through Word:
//
//	shellquote.Command("kubectl logs -n %s %s", namespace, pod)
//
// The format is the command's own text, and must not put a value between quotes. Every verb is %s, also for
// numbers. A []string becomes one argument for each element. Quoting does not keep a program from taking
// a value that starts with a dash for a flag, so write such values as --flag=%s.
func Command(format string, values ...any) string {
	quoted := make([]any, 0, len(values))
	for _, value := range values {
		list, isList := value.([]string)
		if !isList {
			list = []string{fmt.Sprint(value)}
		}
		words := make([]string, len(list))
		for i, word := range list {
			words[i] = Word(word)
		}
		quoted = append(quoted, strings.Join(words, " "))
	}
	return fmt.Sprintf(format, quoted...)
}

// Word returns value as one word of a shell. Ordinary names, paths and URLs stay as they are. The result is
// always one line of printable text.
func Word(value string) string {
	switch {
	case value == "":
		return "''"
	case !strings.ContainsFunc(value, special) && value[0] != '=': // zsh expands =name
		return value
	case utf8.ValidString(value) && !strings.ContainsFunc(value, unprintable):
		return "'" + outsideQuotes.Replace(value) + "'"
	default:
		return escape(value)
	}
}

// outsideQuotes also moves backslashes out of the quotes, because fish interprets them there.
var outsideQuotes = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`)

func special(r rune) bool {
	alphanumeric := r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r))
	return !alphanumeric && !strings.ContainsRune("/.,:_-+=@%", r)
}

func unprintable(r rune) bool { return !unicode.IsPrint(r) }

// escape uses the $'…' syntax of bash, zsh and ksh. It writes a quote as a number, so that a shell without
// this syntax also sees one quoted word.
func escape(value string) string {
	var b strings.Builder
	b.WriteString("$'")
	for _, c := range []byte(value) {
		switch {
		case c == '\n':
			b.WriteString(`\n`)
		case c < ' ', c > '~', c == '\'', c == '\\':
			fmt.Fprintf(&b, `\%03o`, c)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('\'')
	return b.String()
}
