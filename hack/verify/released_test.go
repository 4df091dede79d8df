package verify

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/internal/testing/released"
	"github.com/kraft-operator/kraft-operator/quorum/config"
)

var update = flag.Bool("update", false, "add new names to testdata/released.txt")

// stable are the packages that others may rely on.
var stable = []string{"api/v1alpha1", "config/crd", "controllers/quorumtest", "quorum/client", "quorum/raft", "quorum/status"}

// The names of the public packages, the fields of the resources, and the programs' configuration keys, routes, metrics and
// promised JSON keys are all recorded, so that none goes unnoticed. The package of each program checks its commands and flags.
func TestReleasedNamesStay(t *testing.T) {
	var names []string
	add := func(kind string, lines []string) {
		for _, line := range lines {
			names = append(names, kind+": "+line)
		}
	}
	for _, dir := range stable {
		add(dir, exported(t, dir))
	}
	add("MetadataQuorum", fields(t, "config/crd/bases/kraft-operator.io_metadataquorums.yaml"))
	add("QuorumRecovery", fields(t, "config/crd/bases/kraft-operator.io_quorumrecoveries.yaml"))
	for _, key := range config.Keys() {
		add("configuration", []string{key.Name})
	}
	add("metric", inSource(t, `"((?:quorum|kraft_operator)_[a-z0-9_]+)"`, "quorum", "controllers"))
	add("JSON key", promisedJSONKeys(t))
	for _, row := range regexp.MustCompile("(?m)^\\| `([A-Z]+ /[^`]*)` ").FindAllStringSubmatch(documents(t)[filepath.Join("docs", "http.md")], -1) {
		add("route", row[1:]) // TestRoutesAreDocumented compares that page with the source
	}
	released.Check(t, "testdata/released.txt", names, *update)
}

// promisedJSONKeys lists the commands' JSON keys that are stored, or that the manual shows or has shown.
func promisedJSONKeys(t *testing.T) []string {
	t.Helper()
	const tag = `json:"(\w+)`
	stored := []string{"quorum/cli/internal/backup/object.go", "quorum/cli/internal/keyfiles", "quorum/cli/remote/records.go"} // the last in exports
	var manual strings.Builder
	for name, text := range documents(t) {
		if filepath.Dir(name) == "docs" {
			manual.WriteString(text)
		}
	}

	recorded := released.Read(t, "testdata/released.txt")
	shown := slices.DeleteFunc(inSource(t, tag, "quorum/cli", "quorum/internal/inspect", "controllers/kubectl-quorum"), func(key string) bool {
		return !slices.Contains(recorded, "JSON key: "+key) && !regexp.MustCompile(`\b`+key+`\b`).MatchString(manual.String())
	})
	return append(shown, inSource(t, tag, stored...)...)
}

// inSource lists the first group of each match of a pattern in the Go files below the directories, without tests. A running
// program would show only the metrics and JSON keys of its current state.
func inSource(t *testing.T, pattern string, dirs ...string) (names []string) {
	t.Helper()
	re := regexp.MustCompile(pattern)
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, m := range re.FindAllSubmatch(source, -1) {
				names = append(names, string(m[1]))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return names
}

// exported lists what a package offers: a line for each function, constant, variable and type, and for each field and method.
func exported(t *testing.T, dir string) (lines []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("../..", dir, "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s: %d files, %v", dir, len(files), err)
	}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				on := ""
				if d.Recv != nil {
					receiver := types.ExprString(d.Recv.List[0].Type)
					if !ast.IsExported(strings.TrimPrefix(receiver, "*")) {
						continue
					}
					on = "(" + receiver + ") "
				}
				if d.Name.IsExported() {
					add("func %s%s%s", on, d.Name.Name, signature(d.Type))
				}
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					declared(spec, d.Tok, add)
				}
			}
		}
	}
	return lines
}

func declared(spec ast.Spec, kind token.Token, add func(string, ...any)) {
	switch s := spec.(type) {
	case *ast.ValueSpec:
		for i, name := range s.Names {
			if !name.IsExported() {
				continue
			}
			value := ""
			if i < len(s.Values) && kind == token.CONST {
				value = " = " + types.ExprString(s.Values[i])
			}
			add("%s %s%s", kind, name.Name, value)
		}
	case *ast.TypeSpec:
		if !s.Name.IsExported() {
			return
		}
		switch of := s.Type.(type) {
		case *ast.StructType:
			add("type %s struct", s.Name.Name)
			for _, f := range of.Fields.List {
				tag := ""
				if f.Tag != nil {
					tag = " " + f.Tag.Value
				}
				if len(f.Names) == 0 {
					add("type %s embeds %s%s", s.Name.Name, types.ExprString(f.Type), tag)
				}
				for _, name := range f.Names {
					if name.IsExported() {
						add("type %s has %s %s%s", s.Name.Name, name.Name, types.ExprString(f.Type), tag)
					}
				}
			}
		default:
			add("type %s %s", s.Name.Name, types.ExprString(of))
		}
	}
}

// signature is a function's type without the names of its parameters, which may change.
func signature(f *ast.FuncType) string {
	list := func(fields *ast.FieldList) string {
		var all []string
		if fields != nil {
			for _, f := range fields.List {
				for range max(len(f.Names), 1) {
					all = append(all, types.ExprString(f.Type))
				}
			}
		}
		return "(" + strings.Join(all, ", ") + ")"
	}
	return list(f.Params) + " " + list(f.Results)
}

// fields lists the fields of a custom resource, by version, with their types.
func fields(t *testing.T, name string) (lines []string) {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("../..", name))
	if err != nil {
		t.Fatal(err)
	}
	type schema struct {
		Type       string            `json:"type"`
		Properties map[string]schema `json:"properties"`
		Items      *schema           `json:"items"`
	}
	var crd struct {
		Spec struct {
			Versions []struct {
				Name   string `json:"name"`
				Schema struct {
					OpenAPI schema `json:"openAPIV3Schema"`
				} `json:"schema"`
			} `json:"versions"`
		} `json:"spec"`
	}
	if err := yaml.Unmarshal(raw, &crd); err != nil || len(crd.Spec.Versions) == 0 {
		t.Fatalf("%s: %d versions, %v", name, len(crd.Spec.Versions), err)
	}
	var walk func(path string, s schema)
	walk = func(path string, s schema) {
		lines = append(lines, path+" "+s.Type)
		for name, property := range s.Properties {
			walk(path+"."+name, property)
		}
		if s.Items != nil {
			walk(path+"[]", *s.Items)
		}
	}
	for _, v := range crd.Spec.Versions {
		walk(v.Name, v.Schema.OpenAPI)
	}
	return lines
}

// TestPageOfGoPackages: docs/go.md lists the packages that others may rely on, and its examples are from tests that run.
func TestPageOfGoPackages(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs/go.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range stable {
		if !strings.Contains(string(page), "| `"+dir+"` |") {
			t.Errorf("docs/go.md does not list %s", dir)
		}
	}
	var tests strings.Builder
	for _, pattern := range []string{
		"quorum/cli/service_test.go", "controllers/quorumtest/*_test.go",
		"hack/outside/testdata/*_test.go", "docs/examples/controller/*/*/*.go",
	} {
		files, _ := filepath.Glob(filepath.Join(root, pattern))
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			tests.Write(text)
		}
	}
	unindented := func(code string) string { return strings.ReplaceAll(code, "\t", "") }
	blocks := strings.Split(string(page), "```go\n")[1:]
	if len(blocks) == 0 {
		t.Error("docs/go.md has no example")
	}
	for _, block := range blocks {
		if example, _, _ := strings.Cut(block, "```"); !strings.Contains(unindented(tests.String()), unindented(example)) {
			t.Errorf("no test has this example of docs/go.md:\n%s", example)
		}
	}
}
