package javaprops

import "testing"

func TestUnescapeJoinsSurrogatePairs(t *testing.T) {
	for in, want := range map[string]string{
		`a\uD83D\uDE00b`: "a\U0001F600b",
		`\u00e4\u00f6`:   "äö",
		`\uD83D\u0041`:   "\uFFFDA",
		`\uD83D`:         "\uFFFD",
	} {
		if got, err := Unescape(in); got != want || err != nil {
			t.Errorf("%s: got %q (%v), want %q", in, got, err, want)
		}
	}
}
