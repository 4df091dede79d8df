package verify

import (
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

const (
	root   = "../.."
	module = "github.com/kraft-operator/kraft-operator"
)

// goList returns the lines that go list prints, sorted and without duplicates.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	need.Uncached()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list", "-buildvcs=false"}, args...)...)
	cmd.Dir = root
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list %s: %v\n%s", strings.Join(args, " "), err, stderr.String())
	}
	lines := strings.Fields(string(out))
	slices.Sort(lines)
	return slices.Compact(lines)
}

// packages returns the directories of all packages, relative to the root; "." is the root's own.
func packages(t *testing.T) []string {
	t.Helper()
	var dirs []string
	for _, path := range goList(t, "./...") {
		dirs = append(dirs, strings.TrimPrefix(strings.TrimPrefix(path, module), "/"))
	}
	for i, dir := range dirs {
		if dir == "" {
			dirs[i] = "."
		}
	}
	return dirs
}

// The comment of an importable package must also say whether other modules may rely on it.
func TestEveryPackageHasOnePackageComment(t *testing.T) {
	for _, dir := range packages(t) {
		files, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		var commented []string
		var comment string
		var code int
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			code++
			f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.PackageClauseOnly|parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			if f.Doc != nil && strings.TrimSpace(f.Doc.Text()) != "" {
				commented = append(commented, filepath.Base(file))
				comment = strings.Join(strings.Fields(f.Doc.Text()), " ")
			}
		}
		if code > 0 && len(commented) != 1 {
			t.Errorf("package %s has %d package comments %v, want one: put it into doc.go, or above main", dir, len(commented), commented)
		}
		top, _, _ := strings.Cut(dir, "/")
		if code == 0 || !slices.Contains([]string{"api", "controllers", "quorum", "charts"}, top) {
			continue
		}
		word := "it may change with any release."
		if slices.Contains(stable, dir) {
			word = "Others may rely on this package"
		}
		if !strings.Contains(comment, word) {
			t.Errorf("the comment of package %s does not say whether others may rely on it: want %q", dir, word)
		}
	}
}

func TestPluginLinksNeitherServerNorS3Client(t *testing.T) {
	linked := goList(t, "-deps", "./controllers/kubectl-quorum")
	ofBinary := goList(t, "-deps", "./quorum")
	for _, path := range []string{module + "/quorum/server", module + "/quorum/replica", "github.com/minio/minio-go/v7"} {
		if !slices.Contains(ofBinary, path) {
			t.Errorf("the quorum binary does not link %s: update this test", path)
		}
		if slices.Contains(linked, path) {
			t.Errorf("the plugin links %s", path)
		}
	}
}

// Compiling Kubernetes' client for every OS would take minutes. It is known to be portable, and `make
// verify` vets ./quorum for each OS. So it is enough to check that no file is missing on any OS, and
// that our other packages make no direct system calls.
func TestPluginIsForAllSystems(t *testing.T) {
	for _, target := range []string{"linux/arm64", "darwin/arm64", "windows/amd64"} {
		t.Run(target, func(t *testing.T) {
			system, processor, _ := strings.Cut(target, "/")
			t.Setenv("GOOS", system)
			t.Setenv("GOARCH", processor)
			for _, line := range goList(t, "-deps", "-f", `{{.ImportPath}}:{{join .Imports ","}}`, "./controllers/kubectl-quorum") {
				path, imports, _ := strings.Cut(line, ":")
				ours, found := strings.CutPrefix(path, module+"/")
				if !found || strings.HasPrefix(ours, "quorum/") {
					continue
				}
				for _, name := range []string{"syscall", "golang.org/x/sys/unix", "C"} {
					if slices.Contains(strings.Split(imports, ","), name) {
						t.Errorf("%s imports %s: move that below quorum/, which make verify vets for each system", ours, name)
					}
				}
			}
		})
	}
}
