// Command licenses collects the license texts of everything that programs link, for the image and the release archives:
//
//	go run ./hack/licenses --out dist/THIRD_PARTY_LICENSES --platforms linux/amd64,windows/amd64 . ./quorum
//
// It fails if a linked module has no license. The output depends only on the modules and the Go version.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Notices and patent grants must be passed on too, but are no license.
var (
	licenseName = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying)([-._].*)?$`)
	noticeName  = regexp.MustCompile(`(?i)^(notice|patents)([-._].*)?$`)
)

func main() {
	out := flag.String("out", "", "the `FILE` to write")
	platforms := flag.String("platforms", "linux/amd64", "the `OS/ARCH` pairs that the programs are built for, separated by commas")
	flag.Parse()
	if err := run(context.Background(), *out, strings.Split(*platforms, ","), flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "licenses:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out string, platforms, programs []string) error {
	if out == "" || len(programs) == 0 {
		return errors.New("needs --out and at least one package")
	}
	texts, err := goLicense(ctx)
	if err != nil {
		return err
	}
	for _, platform := range platforms {
		packages, err := linked(ctx, platform, programs)
		if err != nil {
			return err
		}
		for _, p := range packages {
			found, err := textsOf(p)
			if err != nil {
				return err
			}
			maps.Copy(texts, found)
		}
	}
	return os.WriteFile(out, render(texts), 0o644) //nolint:gosec // the file is published
}

// goLicense returns the license of the runtime and the standard library.
func goLicense(ctx context.Context) (map[string]string, error) {
	root, err := goCommand(ctx, nil, "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(string(bytes.TrimSpace(root)), "LICENSE"))
	if errors.Is(err, os.ErrNotExist) { // distributions move that file, and the Go project's own modules have the same text
		var dir []byte
		if dir, err = goCommand(ctx, nil, "list", "-f", "{{.Module.Dir}}", "golang.org/x/sys/cpu"); err == nil {
			text, err = os.ReadFile(filepath.Join(string(bytes.TrimSpace(dir)), "LICENSE"))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the license of Go: %w", err)
	}
	return map[string]string{"Go and its standard library: LICENSE": string(text)}, nil
}

// goPackage is a part of the output of go list.
type goPackage struct {
	ImportPath, Dir string
	Module          *struct {
		Path, Version, Dir string
		Main               bool
	}
}

// linked returns the packages of other modules that the programs link on a platform.
func linked(ctx context.Context, platform string, programs []string) ([]goPackage, error) {
	system, architecture, _ := strings.Cut(platform, "/")
	env := []string{"GOOS=" + system, "GOARCH=" + architecture, "CGO_ENABLED=0"}
	out, err := goCommand(ctx, env, append([]string{"list", "-buildvcs=false", "-deps", "-json=ImportPath,Dir,Module"}, programs...)...)
	if err != nil {
		return nil, err
	}
	var packages []goPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		if p.Module != nil && !p.Module.Main {
			packages = append(packages, p)
		}
	}
	return packages, nil
}

func goCommand(ctx context.Context, env []string, args ...string) ([]byte, error) {
	command := exec.CommandContext(ctx, "go", args...)
	command.Env = append(os.Environ(), env...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

// textsOf returns the licenses and notices of a package by their titles. It reads every directory from the package up to the
// root of its module, because code that a module has copied keeps its own license.
func textsOf(p goPackage) (map[string]string, error) {
	module := strings.TrimSpace(p.Module.Path + " " + p.Module.Version)
	below, err := filepath.Rel(p.Module.Dir, p.Dir)
	if err != nil {
		return nil, fmt.Errorf("find the directory of %s (a vendor directory is not supported): %w", module, err)
	}
	texts, licensed := map[string]string{}, false
	for dir := filepath.ToSlash(below); ; dir = path.Dir(dir) {
		entries, err := os.ReadDir(filepath.Join(p.Module.Dir, dir))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			isLicense := licenseName.MatchString(e.Name())
			wanted := isLicense || noticeName.MatchString(e.Name())
			if !wanted || e.IsDir() || path.Ext(e.Name()) == ".go" {
				continue
			}
			text, err := os.ReadFile(filepath.Join(p.Module.Dir, dir, e.Name()))
			if err != nil {
				return nil, err
			}
			texts[module+": "+path.Join(dir, e.Name())] = string(text)
			licensed = licensed || (isLicense && len(bytes.TrimSpace(text)) > 0)
		}
		if dir == "." {
			break
		}
	}
	if !licensed {
		return nil, fmt.Errorf("%s has no license file, so its package %s cannot be redistributed: `go mod why %[2]s` shows what imports it",
			module, p.ImportPath)
	}
	return texts, nil
}

// render prints each distinct text once, below the titles of all files that have it.
func render(texts map[string]string) []byte {
	var order []string
	titles := map[string][]string{}
	for _, title := range slices.Sorted(maps.Keys(texts)) {
		text := strings.TrimRight(texts[title], "\r\n")
		if titles[text] == nil {
			order = append(order, text)
		}
		titles[text] = append(titles[text], title)
	}
	out := bytes.NewBufferString("The programs of kraft-operator include the following software. The source of each module is at the path that names it.\n")
	rule := strings.Repeat("=", 80)
	for _, text := range order {
		fmt.Fprintf(out, "\n%s\n%s\n%[1]s\n\n%[3]s\n", rule, strings.Join(titles[text], "\n"), text)
	}
	return out.Bytes()
}
