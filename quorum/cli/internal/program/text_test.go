package program

import (
	"strings"
	"testing"
)

func TestTextOfValues(t *testing.T) {
	for raw, want := range map[string]string{
		"hello":                   "hello",
		"":                        "",
		"a\tb":                    "a\tb", // the first tab ends the key, and later tabs belong to the value
		" spaces ":                " spaces ",
		`C:\new "x" 'y' $z`:       `C:\new "x" 'y' $z`,
		`{"a": "line 1\nline 2"}`: `{"a": "line 1\nline 2"}`,
		"می‌خواهم 👨‍🎨":            "می‌خواهم 👨‍🎨",
		"line 1\nline 2":          `$'line 1\nline 2'`,
		"it's\n":                  `$'it\'s\n'`,
		"\x1b[31mred":             `$'\x1b[31mred'`,
		"\x00\xff1":               `$'\x00\xff1'`,
		"end\r":                   `$'end\r'`,
		"\ufeffbom":               `$'\xef\xbb\xbfbom'`,
		`$'x'`:                    `$'x'`,
		`$'a\nb'`:                 `$'$\'a\\nb\''`, // it looks like a quoted two-line value, but is literal text
		`$'\q'`:                   `$'\q'`,
		`$'`:                      `$'`,
		`$'\x1'`:                  `$'\x1'`,
		`$'\`:                     `$'\`,
	} {
		got := QuoteText([]byte(raw), false)
		if got != want {
			t.Errorf("%q is written %s, want %s", raw, got, want)
		}
		if back := unquoted(got, false); back != raw {
			t.Errorf("%q is written %s, and that is read as %q", raw, got, back)
		}
	}
	if got := QuoteText([]byte("a\tb"), true); got != `$'a\tb'` || unquoted(got, true) != "a\tb" {
		t.Errorf("a key with a tab is written %s", got)
	}
}

func unquoted(s string, key bool) string {
	if raw, ok := UnquoteText(s, key); ok {
		return raw
	}
	return s
}

// FuzzTextOfValues: any bytes come back as they were, and any line of text is written as it was read.
func FuzzTextOfValues(f *testing.F) {
	for _, s := range []string{"", "a", "a\nb", `$'a\nb'`, `$'$\'a\\nb\''`, "\xff", "\t", "$'\\x0a'", "\u0085"} {
		f.Add(s, true)
		f.Add(s, false)
	}
	f.Fuzz(func(t *testing.T, s string, key bool) {
		text := QuoteText([]byte(s), key)
		if strings.ContainsAny(text, "\n\r") || key && strings.Contains(text, "\t") || key && text == "" {
			t.Fatalf("%q is written %q, which breaks the line", s, text)
		}
		if back := unquoted(text, key); back != s {
			t.Fatalf("%q is written %s, and that is read as %q", s, text, back)
		}
		if PlainText(s, key) {
			if again := QuoteText([]byte(unquoted(s, key)), key); again != s {
				t.Fatalf("the line %s is read as %q, and that is written %s", s, unquoted(s, key), again)
			}
		}
	})
}
