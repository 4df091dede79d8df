package cli

import (
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

// fitHelp wraps --help to the width of the terminal. Output to a pipe or file is left as it is.
func fitHelp(root *cobra.Command, out any) {
	f, ok := out.(*os.File)
	if !ok {
		return
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width < 20 {
		return
	}
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".LocalFlags.FlagUsages", fmt.Sprintf("(.LocalFlags.FlagUsagesWrapped %d)", width)))
	var fit func(*cobra.Command)
	fit = func(cmd *cobra.Command) {
		cmd.Long = wrap(cmd.Long, width)
		for _, sub := range cmd.Commands() {
			fit(sub)
		}
	}
	fit(root)
}

// wrap rewraps paragraphs to the width.
func wrap(text string, width int) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		var b strings.Builder
		column := 0
		for word := range strings.FieldsSeq(p) {
			switch n := utf8.RuneCountInString(word); {
			case column == 0:
				column = n
			case column+1+n > width:
				b.WriteByte('\n')
				column = n
			default:
				b.WriteByte(' ')
				column += 1 + n
			}
			b.WriteString(word)
		}
		paragraphs[i] = b.String()
	}
	return strings.Join(paragraphs, "\n\n")
}

//go:generate go test -run TestReference -update .

// Markdown is the content of docs/cli.md.
func Markdown() string {
	var b strings.Builder
	b.WriteString(`# Command line

The program ` + "`quorum`" + ` runs a member, and is the command line for using and administering a quorum. To get it:

| where | how |
|---|---|
| in a clone of this repository | ` + "`go install ./quorum`" + ` puts it into the directory ` + "`bin` of `go env GOPATH`" + `, which has to be on PATH |
| on Kubernetes | each member has it: ` + "`kubectl exec orders-0 -c quorum -- /quorum …`" + ` |
| wherever kubectl works | [` + "`kubectl quorum`" + `](install.md#the-kubectl-plugin) has the commands that connect to a quorum, and takes the quorum's name instead of addresses |

This page shows what ` + "`quorum COMMAND --help`" + ` prints. The tests run the examples.

## Exit codes

| code | meaning |
|---|---|
| 0 | success; also when a signal stops ` + "`watch`, `read --follow`, `run` or `dev`" + ` |
| 1 | failure; standard error has the reason, in one line |
| 2 | the command line is wrong, and nothing was done |
| 3 | the outcome is unknown: the change may have been made. Only ` + "`put`, `delete`, `append --if-…`, `voter add` and `voter remove`" + ` |
| 4 | ` + "`get`" + `: the key does not exist |
| 5 | the condition of a write does not hold, and nothing was written |
| 128 + n | signal n ended the command: 130 for Ctrl-C, 141 for a closed pipe |

## Environment variables

A flag overrides its variable. ` + "`kubectl quorum`" + ` ignores them, and ` + "`quorum dev`" + ` prints them for its quorum.

| variable | flag |
|---|---|
| ` + "`QUORUM_BOOTSTRAP_SERVER` | `--bootstrap-server`; without both, `bootstrap.servers` of `--command-config` applies" + ` |
| ` + "`QUORUM_BOOTSTRAP_CONTROLLER` | `--bootstrap-controller`" + ` |
| ` + "`QUORUM_COMMAND_CONFIG` | `--command-config`" + ` |
| ` + "`QUORUM_CONTROLLER_COMMAND_CONFIG` | `--command-config` of the commands with `--bootstrap-controller`; it overrides `QUORUM_COMMAND_CONFIG`" + ` |
| ` + "`QUORUM_TOPIC` | `--topic`" + ` |

## In pipes and scripts

* Results go to standard output, progress and errors to standard error. ` + "`-o json`" + ` prints the result for programs.
* Commands that read or write records may take long: their ` + "`--timeout`" + ` is an idle timeout. For the other commands it limits the total time.
* A file option takes ` + "`-`" + ` for standard input, and pipes such as ` + "`<(command)`" + `.
* ` + "`quorum read | quorum append`" + ` copies keys and values byte for byte; with ` + "`-o json` and `--input json`" + ` also headers and times.
* No command prints colours or asks questions.
`)
	root := newRoot(&Env{})
	for cmd := range leaves(root) {
		if cmd.Hidden {
			continue
		}
		fmt.Fprintf(&b, "\n## %s\n\n%s.\n\n```\n%s\n```\n", cmd.CommandPath(), escapeMarkdown(cmd.Short), cmd.UseLine())
		if cmd.Long != "" {
			fmt.Fprintf(&b, "\n%s\n", escapeMarkdown(strings.TrimSpace(cmd.Long)))
		}
		b.WriteString("\n| flag | default | meaning |\n|---|---|---|\n")
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			name := "`--" + f.Name + "`"
			if f.Shorthand != "" {
				name = "`-" + f.Shorthand + "`, " + name
			}
			value := ""
			if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "[]" && !strings.Contains(f.Usage, "default:") {
				value = "`" + f.DefValue + "`"
			}
			fmt.Fprintf(&b, "| %s | %s | %s |\n", name, value, escapeMarkdown(f.Usage))
		})
		fmt.Fprintf(&b, "\n```\n%s\n```\n", unindent(cmd.Example))
	}
	return b.String()
}

var markdown = strings.NewReplacer(`\`, `\\`, "_", `\_`, "*", `\*`, "<", "&lt;", "|", `\|`)

func escapeMarkdown(s string) string {
	parts := strings.Split(s, "`") // every second one is code
	for i := 0; i < len(parts); i += 2 {
		parts[i] = markdown.Replace(parts[i])
	}
	return strings.Join(parts, "`")
}

func unindent(s string) string { return strings.ReplaceAll(strings.TrimPrefix(s, "  "), "\n  ", "\n") }
