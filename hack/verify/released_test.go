package verify

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

var release = flag.Bool("release", false, "add what is new to testdata/released.txt")

// stable are the packages that others may rely on.
var stable = []string{"api/v1alpha1", "controllers/quorumtest", "quorum/client", "quorum/raft", "quorum/status"}

// The exported names of the public packages and the fields of the resources must stay as they were in
// every release. At each release, the flag -release adds the new ones to the list. None is ever
// removed.
func TestReleasedNamesStay(t *testing.T) {
	const promises = "testdata/released.txt"
	now := map[string]bool{}
	for _, dir := range stable {
		for _, line := range exported(t, dir) {
			now[dir+": "+line] = true
		}
	}
	for _, line := range fields(t, "config/crd/bases/kraft-operator.io_metadataquorums.yaml") {
		now["MetadataQuorum: "+line] = true
	}
	raw, err := os.ReadFile(promises)
	if err != nil && !*release {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(raw)) {
		if line = strings.TrimSuffix(line, "\n"); !now[line] {
			t.Errorf("gone, or something else now, though released: %s", line)
		}
		now[line] = true
	}
	if *release {
		if err := os.WriteFile(promises, []byte(strings.Join(slices.Sorted(maps.Keys(now)), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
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

// TestPageOfGoPackages: docs/go.md lists the packages that others may rely on, and its example is a test that runs.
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
	test, err := os.ReadFile(filepath.Join(root, "controllers/quorumtest/quorumtest_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```go\n")
	example, _, found := strings.Cut(example, "```")
	if !found || !strings.Contains(string(test), example) {
		t.Error("the example of docs/go.md is not in controllers/quorumtest/quorumtest_test.go")
	}
}
