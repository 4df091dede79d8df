package main

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// collect runs the command on a program that links example.com/lib/copied, and example.com/win only on Windows.
func collect(t *testing.T, platforms string, more map[string]string) (string, error) {
	t.Helper()
	files := map[string]string{
		"go.mod": "module example.com/app\ngo 1.26\nrequire (\nexample.com/lib v1.0.0\nexample.com/win v1.0.0\ngolang.org/x/sys v0.1.0\n)\n" +
			"replace example.com/lib => ./lib\nreplace example.com/win => ./win\nreplace golang.org/x/sys => ./sys\n",
		"main.go":            "package main\nimport _ \"example.com/lib/copied\"\nfunc main() {}",
		"main_windows.go":    "package main\nimport _ \"example.com/win\"",
		"lib/go.mod":         "module example.com/lib",
		"lib/copied/a.go":    "package copied",
		"lib/unused/LICENSE": "terms of unused code",
		"win/go.mod":         "module example.com/win",
		"win/a.go":           "package win",
		"sys/go.mod":         "module golang.org/x/sys",
		"sys/cpu/a.go":       "package cpu",
		"sys/LICENSE":        "The Go Authors",
	}
	maps.Copy(files, more)
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	out := filepath.Join(dir, "out")
	if err := run(t.Context(), out, strings.Split(platforms, ","), []string{"."}); err != nil {
		return "", err
	}
	text, err := os.ReadFile(out)
	return string(text), err
}

func TestEveryTextOfLinkedCodeIsIncludedOnce(t *testing.T) {
	need.Uncached()
	got, err := collect(t, "linux/amd64,windows/amd64", map[string]string{
		"lib/LICENSE.md": "common terms", "lib/NOTICE": "a notice", "lib/copied/COPYING": "terms of copied code", "win/LICENCE": "common terms\n",
	})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{
		"common terms": 1, "a notice": 1, "terms of copied code": 1, "terms of unused code": 0, "The Go Authors": 1,
		"example.com/lib v1.0.0: copied/COPYING": 1, "example.com/lib v1.0.0: LICENSE.md\nexample.com/win v1.0.0: LICENCE": 1,
	} {
		if n := strings.Count(got, text); n != want {
			t.Errorf("%q appears %d times, want %d:\n%s", text, n, want, got)
		}
	}
}

func TestAModuleWithoutALicenseFailsTheBuild(t *testing.T) {
	need.Uncached()
	for name, files := range map[string]map[string]string{
		"no file":       nil,
		"only a notice": {"lib/NOTICE": "a notice"},
		"an empty file": {"lib/LICENSE": "\n"},
		"only code":     {"lib/license.go": "package lib"},
	} {
		if _, err := collect(t, "linux/amd64", files); err == nil || !strings.Contains(err.Error(), "example.com/lib v1.0.0 has no license") {
			t.Errorf("%s: got %v, want an error that names the module", name, err)
		}
	}
}
