package program

import (
	"strings"
	"testing"
)

func TestScreenEscapesWhatMisleadsHoweverItIsSplit(t *testing.T) {
	const text = "a\tb\r\x1b[2J\u009b\u202egpj.exe\u2028\xff می‌خواهم 👨‍🎨\n"
	const want = "a\tb" + `\u000d\u001b[2J\u009b\u202egpj.exe\u2028` + "\ufffd می‌خواهم 👨‍🎨\n"
	for cut := range len(text) {
		var got strings.Builder
		s := &screen{out: &got}
		for _, part := range []string{text[:cut], text[cut:]} {
			if n, err := s.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(part), err)
			}
		}
		if got.String() != want {
			t.Errorf("split at byte %d: got %q, want %q", cut, got.String(), want)
		}
	}
}
