package shellquote_test

import (
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/internal/testing/pasted"
)

func TestOnlyValuesThatNeedItAreQuoted(t *testing.T) {
	got := shellquote.Command("quorum %s --id=%s %s %s %s", "s3://bucket/a_b-c.d", 7, []string{"a", "b c"}, "", "=ls")
	if want := "quorum s3://bucket/a_b-c.d --id=7 a 'b c' '' '=ls'"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEveryValueArrivesAsOneArgument(t *testing.T) {
	values := append(slices.Clone(pasted.Hostile), "", "~", "*", "{a,b}", "#a", "größe", "\t7")
	for c := 1; c < 256; c++ {
		if c != '\x1e' { // the stub's separator
			values = append(values, string([]byte{byte(c)}), string([]byte{'a', byte(c), '1'}))
		}
	}
	command := shellquote.Command("quorum %s", values)
	if strings.ContainsFunc(command, func(r rune) bool { return !unicode.IsPrint(r) }) {
		t.Errorf("the command %q is not printable", command)
	}
	want := [][]string{append([]string{"quorum"}, values...)}
	if diff := cmp.Diff(want, pasted.Run(t, command)); diff != "" {
		t.Errorf("arguments (-want +got):\n%s", diff)
	}
}
