package tutorial

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const pagePath = "../../docs/tutorial.md"

// step is an sh block of the page, with the text block that follows it directly.
type step struct {
	script, output string
	from, to       int // where the output is in the page; both 0 if there is no text block
}

var blocks = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:\n```text\n(.*?)```\n)?")

// steps returns the steps from the first numbered section on. The sections before it offer a choice of clusters.
func steps(page string) []step {
	var all []step
	for _, at := range blocks.FindAllStringSubmatchIndex(page, -1) {
		if !strings.Contains(page[:at[0]], "\n## 1. ") {
			continue
		}
		s := step{script: page[at[2]:at[3]]}
		if at[4] >= 0 {
			s.output, s.from, s.to = page[at[4]:at[5]], at[4], at[5]
		}
		all = append(all, s)
	}
	return all
}

var reading = regexp.MustCompile(`^kubectl (get|quorum (status|explain|get)|exec \S+ -c app -- cat) `)

// onlyReads reports whether the step may be repeated, as a reader would if the status is a moment behind.
func (s step) onlyReads() bool {
	return !slices.ContainsFunc(slices.Collect(strings.Lines(s.script)), func(line string) bool { return !reading.MatchString(line) })
}

// varying matches what differs from run to run: times, IDs, ages and other numbers. A ratio such as 3/3 must match, so it is
// captured, and kept.
var varying = regexp.MustCompile(`(\b\d+/\d+\b)|\d{4}-?\d\d-?\d\dT[\d:.]+Z|\b[0-9a-f]{8,}\b|\bdebugger-\w+|\d[\d.,:]*(?:[hm]\d+)*(?:ms|[hms])?`)

var longWord = regexp.MustCompile(`[\w-]{22,}`)

// withoutUUIDs hides cluster IDs and directory IDs. Unlike names of the same length, they contain capital letters.
func withoutUUIDs(output string) string {
	return longWord.ReplaceAllStringFunc(output, func(word string) string {
		if len(word) == 22 && word[1:] != strings.ToLower(word[1:]) {
			return "ID"
		}
		return word
	})
}

// stable returns the lines of an output without what varies. They are sorted, because the leader's row may be anywhere in a table.
func stable(output string) []string {
	var lines []string
	for line := range strings.Lines(varying.ReplaceAllString(withoutUUIDs(output), "#$1")) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	slices.Sort(lines)
	return lines
}

// matches reports whether got has the lines of want, and no others. A line "..." in want allows other lines, and
// a line that ends with " ..." is the beginning of a longer one.
func matches(want, got string) bool {
	wanted, left := stable(want), stable(got)
	for _, line := range wanted {
		beginning, shortened := strings.CutSuffix(line, " ...")
		fits := func(other string) bool { return other == line || (shortened && strings.HasPrefix(other, beginning)) }
		if i := slices.IndexFunc(left, fits); i >= 0 {
			left = slices.Delete(left, i, i+1)
		} else if line != "..." {
			return false
		}
	}
	return len(left) == 0 || slices.Contains(wanted, "...")
}

func TestOnlyTheStablePartsAreCompared(t *testing.T) {
	const table = "NAME   LEADER  VOTERS  READY  AGE\norders 0       3/3     True   21s\n"
	for _, c := range []struct {
		want, got string
		same      bool
	}{
		{want: table, got: "NAME LEADER VOTERS READY AGE\norders 2 3/3 True 1m4s\n", same: true},
		{want: table, got: strings.Replace(table, "3/3", "2/3", 1)},
		{want: table, got: strings.Replace(table, "True", "False", 1)},
		{want: table, got: strings.Replace(table, "VOTERS", "MEMBERS", 1)},
		{want: table, got: table + "Warning: something\n"},
		{want: "a\na\n", got: "a\n"},
		{want: "", got: "error\n"},
		{want: "a\n...\n", got: "a\nb\nc\n", same: true},
		{want: "a\n...\n", got: "b\nc\n"},
		{want: "a b ...\n", got: "a b c\n", same: true},
		{want: "a b ...\n", got: "a c\n"},
		{want: "of HSov_uakSG23urn6DUMXxQ.0747f292\n", got: "of -a7r9SmJQs6zMjl8fHWnGg.55f6a7e4\n", same: true},
		{want: "kraft-operator-manager\n", got: "kraft-operator-metrics\n"},
		{want: "until 2026-12-29T10:00:00Z, revision 1a2b3c4d5e\n", got: "until 2027-01-02T11:12:13Z, revision abcdef0123\n", same: true},
	} {
		if matches(c.want, c.got) != c.same {
			t.Errorf("%q against %q: want a match: %t", c.got, c.want, c.same)
		}
	}
}

// A block that the parser overlooks would never be run or compared.
func TestEveryBlockOfThePageIsAStep(t *testing.T) {
	page, err := os.ReadFile(pagePath)
	if err != nil {
		t.Fatal(err)
	}
	_, numbered, _ := strings.Cut(string(page), "\n## 1. ")
	all := steps(string(page))
	outputs := 0
	for _, s := range all {
		if s.output != "" {
			outputs++
		}
	}
	if scripts, texts := strings.Count(numbered, "```sh"), strings.Count(numbered, "```text"); len(all) == 0 || len(all) != scripts || outputs != texts {
		t.Errorf("found %d steps and %d outputs, but the page has %d sh blocks and %d text blocks", len(all), outputs, scripts, texts)
	}
}
