package tutorial

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// block is an sh or yaml block of the manual, or a script of the test.
type block struct {
	page, section string // both empty for a script of the test
	language      string
	text          string
	output        string // the text block that follows it directly
}

var (
	heading = regexp.MustCompile(`^#+ (.*)`)
	fence   = regexp.MustCompile("^( *)```(\\w*)$")
)

// parse returns the sh and yaml blocks of a page, also those that are indented in a list.
func parse(page, markdown string) []block {
	var (
		all         []block
		open        *block
		section     string
		indent      string
		afterScript bool // only blank lines have followed the last sh block
	)
	for line := range strings.SplitSeq(markdown, "\n") {
		mark := fence.FindStringSubmatch(line)
		switch {
		case open != nil && mark == nil:
			open.text += strings.TrimPrefix(line, indent) + "\n"
		case open != nil:
			if open.language == "sh" || open.language == "yaml" {
				all = append(all, *open)
			} else if open.language == "text" && afterScript {
				all[len(all)-1].output = open.text
			}
			afterScript = open.language == "sh"
			open = nil
		case mark != nil:
			indent = mark[1]
			open = &block{page: page, section: section, language: mark[2]}
		case line != "":
			afterScript = false
			if title := heading.FindStringSubmatch(line); title != nil {
				section = title[1]
			}
		}
	}
	return all
}

// manual gives the procedures their blocks, and remembers which ones they have taken.
type manual struct {
	t     *testing.T
	taken map[block]bool
}

func newManual(t *testing.T) manual { return manual{t: t, taken: map[block]bool{}} }

func (m manual) page(name string) []block {
	m.t.Helper()
	markdown, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		m.t.Fatal(err)
	}
	return parse(name, string(markdown))
}

// section returns the blocks between a heading and the next one, of any level. With phrases, it returns for each phrase the first
// block that contains it.
func (m manual) section(page, title string, phrases ...string) script {
	m.t.Helper()
	all := slices.DeleteFunc(m.page(page), func(b block) bool { return b.section != title })
	if len(all) == 0 {
		m.t.Fatalf("docs/%s has no commands below %q", page, title)
	}

	chosen := script{t: m.t, blocks: all}
	if len(phrases) > 0 {
		var picked []block
		for _, phrase := range phrases {
			picked = append(picked, all[chosen.index(phrase)])
		}
		chosen.blocks = picked
	}

	for _, b := range chosen.blocks {
		m.taken[b] = true
	}
	return chosen
}

// script is a sequence of blocks. Its methods return changed copies, and fail if the page no longer has what they look for.
type script struct {
	t      *testing.T
	blocks []block
}

// do returns commands of the test, which prepare a fault or check a result.
func do(commands ...string) script {
	return script{blocks: []block{{language: "sh", text: strings.Join(commands, "\n") + "\n"}}}
}

func (s script) index(phrase string) int {
	s.t.Helper()
	i := slices.IndexFunc(s.blocks, func(b block) bool { return strings.Contains(b.text, phrase) })
	if i < 0 {
		s.t.Fatalf("docs/%s has no %q below %q", s.blocks[0].page, phrase, s.blocks[0].section)
	}
	return i
}

// with replaces a placeholder, as a reader would.
func (s script) with(placeholder, value string) script {
	s.t.Helper()
	s.index(placeholder)
	s.blocks = slices.Clone(s.blocks)
	for i, b := range s.blocks {
		s.blocks[i].text = strings.ReplaceAll(b.text, placeholder, value)
	}
	return s
}

// before inserts commands of the test before the first block that contains the phrase.
func (s script) before(phrase string, commands ...string) script {
	s.t.Helper()
	s.blocks = slices.Insert(slices.Clone(s.blocks), s.index(phrase), do(commands...).blocks...)
	return s
}

// command returns what the terminal runs for the block. A yaml block is merged into the file $MANIFEST, which has the other fields.
func (b block) command() string {
	text := strings.ReplaceAll(b.text, "s3://backups/orders", "s3://backups/$NAMESPACE")
	if b.language == "yaml" {
		return fmt.Sprintf("edit_manifest <<YAML\n%sYAML\n", text)
	}
	return text
}

func TestBlocksAreFoundInListsAndWithTheirOutput(t *testing.T) {
	markdown := strings.ReplaceAll(`## One
1. Run:

    '''sh
    # a comment
      a
    '''

    '''text
    b
    '''

### Two
'''yaml
c: d
'''
'''sh
e
'''
Something else prints:
'''text
f
'''
`, "'''", "```")
	want := []block{
		{page: "p", section: "One", language: "sh", text: "# a comment\n  a\n", output: "b\n"},
		{page: "p", section: "Two", language: "yaml", text: "c: d\n"},
		{page: "p", section: "Two", language: "sh", text: "e\n"},
	}
	if got := parse("p", markdown); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// This test needs no cluster, so an edit of a page that breaks a procedure's selection fails in the same change.
func TestEveryBlockThatDeletesBelongsToAProcedure(t *testing.T) {
	m := newManual(t)
	procedures(m)

	deletes := regexp.MustCompile(`kubectl delete|helm uninstall|backup delete`)
	for _, page := range []string{"operations.md", "install.md", "backup.md", "disasters.md", "security.md"} {
		for _, b := range m.page(page) {
			if deletes.MatchString(b.text) && !m.taken[b] {
				t.Errorf("no procedure runs this block of docs/%s: add it to procedures_test.go\n%s", page, b.text)
			}
		}
	}
}
