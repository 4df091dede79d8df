package cli

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

// TestQuickStart follows the README: it starts quorum dev, exports the printed variables, and runs each command of the
// first try. Their output must be the README's, except for offsets, times and IDs.
func TestQuickStart(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := regexp.MustCompile("(?m)^\\$ (.*)\n((?:[^$`].*\n)*)").FindAllStringSubmatch(string(readme), -1)
	if len(steps) != 6 || !strings.Contains(string(readme), "\nquorum dev ") {
		t.Fatalf("the README has the commands %q, want dev, and then put, apply, sync, cat, serve and curl", steps)
	}

	varying := regexp.MustCompile(`(offset[ =]|time=|cluster=)\S+`)
	stable := func(output string) string { return strings.TrimSpace(varying.ReplaceAllString(output, "$1")) }
	synctest.Test(t, func(t *testing.T) {
		dev := start(t, "dev")
		defer dev.stop(t)
		for line := ""; !strings.HasPrefix(line, "Ctrl-C"); {
			if line, err = dev.out.ReadString('\n'); err != nil {
				t.Fatalf("%v; standard error: %s", err, dev.stderr)
			}
			if variable, ok := strings.CutPrefix(strings.TrimSpace(line), "export "); ok {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
		}

		here := strings.NewReplacer("docs/", "../../docs/", "/tmp/flags", t.TempDir(), "'", "")
		for _, step := range steps {
			check := func(got string) {
				if stable(got) != stable(step[2]) {
					t.Errorf("%s printed\n%s\nbut the README has\n%s", step[1], got, step[2])
				}
			}
			args := strings.Fields(here.Replace(step[1]))
			if args[len(args)-1] != "&" {
				check(outputOf(t, args))
				continue
			}

			background := start(t, args[1:len(args)-1]...)
			time.Sleep(time.Second)
			defer func() {
				background.stop(t)
				check(background.stderr.String())
			}()
		}
	})
}

// outputOf runs quorum, cat or curl, and returns all that it has printed.
func outputOf(t *testing.T, args []string) string {
	t.Helper()
	var output []byte
	var err error
	switch args[0] {
	case "cat":
		output, err = os.ReadFile(args[1])
	case "curl":
		web := http.Client{Transport: &http.Transport{DialContext: memnet.For(t).Dial, DisableKeepAlives: true}}
		var response *http.Response
		if response, err = web.Get("http://" + args[1]); err == nil {
			defer response.Body.Close()
			output, err = io.ReadAll(response.Body)
		}
	default:
		c := start(t, args[1:]...)
		output, err = io.ReadAll(c.out) // until the command has exited
		c.stop(t)
		output = append(output, c.stderr.Bytes()...)
	}
	if err != nil {
		t.Fatalf("%s: %v", args, err)
	}
	return string(output)
}

// TestCommandsInTheManualExist checks the subcommand and the flags of every quorum command in a shell block.
func TestCommandsInTheManualExist(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```")
	commands := regexp.MustCompile(`(?m)(?:^\s*|\$\(| /)quorum ([^#|\n]*)`)
	found := 0
	for _, page := range append(pages, "../../README.md", "../../docs/examples/README.md") {
		if filepath.Base(page) == "cli.md" {
			continue // TestExamplesRun runs its commands
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range blocks.FindAllStringSubmatch(string(text), -1) {
			for _, m := range commands.FindAllStringSubmatch(block[1], -1) {
				found++
				args := strings.Fields(strings.ReplaceAll(m[1], ")", " "))
				cmd, _, err := newRoot(&Env{}).Find(args)
				if err != nil || cmd.HasSubCommands() {
					t.Errorf("%s: quorum %s: no such command", page, m[1])
					continue
				}
				for _, arg := range args {
					if name, ok := strings.CutPrefix(arg, "--"); ok && cmd.Flag(name) == nil {
						t.Errorf("%s: quorum %s: no flag %s", page, m[1], arg)
					}
				}
			}
		}
	}
	if found < 20 {
		t.Errorf("found %d commands, want at least 20", found)
	}
}
