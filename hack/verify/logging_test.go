package verify

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// CONTRIBUTING.md lists exactly the keys that the code logs.
func TestKeysOfLogsAreDocumented(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "CONTRIBUTING.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "### Log keys\n")
	section, _, _ = strings.Cut(section, "\n#")

	documented := make(map[string]bool) // first cells of the table: `a`, or several; levels are in capitals
	for row := range strings.Lines(section) {
		if cells := strings.Split(row, "|"); len(cells) == 4 {
			for _, m := range regexp.MustCompile("`([a-z][A-Za-z]*)`").FindAllStringSubmatch(cells[1], -1) {
				documented[m[1]] = true
			}
		}
	}
	logged := make(map[string]string) // the key, and a file that has it
	for _, dir := range []string{"quorum", "controllers", "main.go"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if d.Name() == "podrunner" { // a test helper
				return fs.SkipDir
			}
			if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return nil
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
			if err != nil {
				return err
			}
			ast.Inspect(file, func(n ast.Node) bool {
				for _, key := range logKeys(n) {
					logged[key] = path
				}
				return true
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for key, path := range logged {
		if !documented[key] {
			t.Errorf("%s logs the key %s, which CONTRIBUTING.md does not have", path, key)
		}
	}
	for key := range documented {
		if logged[key] == "" {
			t.Errorf("CONTRIBUTING.md has the key %s, which is never logged", key)
		}
	}
}

// logKeys are the keys of a call such as log.Info("Opened log", "dir", dir), of log/slog and of logr.
func logKeys(n ast.Node) []string {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return nil
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !strings.Contains(strings.ToLower(types.ExprString(method.X)), "log") {
		return nil
	}
	first := 1 // after the message
	switch {
	case slices.Contains([]string{"With", "WithValues"}, method.Sel.Name):
		first = 0
	case !slices.Contains([]string{"Debug", "Info", "Warn", "Error"}, method.Sel.Name) || len(call.Args) == 0:
		return nil
	case word(call.Args[0]) == "":
		first = 2 // logr's Error begins with the error
	}
	var keys []string
	for i := first; i < len(call.Args); i += 2 {
		if key := word(call.Args[i]); key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// word returns the value of a string literal, or "" for any other expression.
func word(e ast.Expr) string {
	l, ok := e.(*ast.BasicLit)
	if !ok || l.Kind != token.STRING {
		return ""
	}
	s, err := strconv.Unquote(l.Value)
	if err != nil {
		return ""
	}
	return s
}
