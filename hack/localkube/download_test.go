//go:build tools

package localkube_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha512"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
)

// releases is a mock of the server from which setup-envtest downloads.
type releases struct {
	downloads atomic.Int32
	damaged   atomic.Bool
}

// releases gives the machine the real setup-envtest, with the mock as its index.
func (m *machine) releases() *releases {
	m.t.Helper()
	program := func(name string) *fstest.MapFile {
		return &fstest.MapFile{Mode: 0o755, Data: []byte("#!/bin/sh\necho " + name + " v1.34.1\n")}
	}
	var archive bytes.Buffer
	compressed := gzip.NewWriter(&archive)
	files := tar.NewWriter(compressed)
	err := files.AddFS(fstest.MapFS{
		"controller-tools/envtest/etcd":           program("etcd"),
		"controller-tools/envtest/kube-apiserver": program("Kubernetes"),
		"controller-tools/envtest/kubectl":        program("Client Version:"),
	})
	if err := errors.Join(err, files.Close(), compressed.Close()); err != nil {
		m.t.Fatal(err)
	}
	r := &releases{}
	name := fmt.Sprintf("envtest-v1.34.1-%s-%s.tar.gz", runtime.GOOS, runtime.GOARCH)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if request.URL.Path == "/index.yaml" {
			fmt.Fprintf(w, "releases: {v1.34.1: {%s: {hash: %q, selfLink: %q}}}",
				name, fmt.Sprintf("%x", sha512.Sum512(archive.Bytes())), "http://"+request.Host+"/"+name)
			return
		}
		r.downloads.Add(1)
		content := archive.Bytes()
		if r.damaged.Load() {
			content = content[:len(content)/2]
		}
		_, _ = w.Write(content)
	}))
	m.t.Cleanup(server.Close)

	build := exec.CommandContext(m.t.Context(), "../tools/built", "setup-envtest")
	tool, err := build.Output()
	if err != nil {
		m.t.Fatalf("build setup-envtest: %v", err)
	}
	m.program(m.path, "go", fmt.Sprintf(`[[ $* == run*setup-envtest* ]] || { echo 'it compiles Kubernetes' >&2; exit 1; }
while [[ $1 != */setup-envtest ]]; do shift; done
exec %q "${@:2}" --index %s/index.yaml`, strings.TrimSpace(string(tool)), server.URL))
	return r
}

func TestWithoutCondaEnvtestsProgramsAreDownloadedOnce(t *testing.T) {
	m := newMachine(t)
	r := m.releases()
	for range 2 {
		folder, said, err := m.programs()
		if want := filepath.Join(m.folder, "cache/envtest-1.34"); folder != want || err != nil || strings.Contains(said, "compiling") {
			t.Fatalf("took %q, %v, want %q:\n%s", folder, err, want, said)
		}
	}
	if n := r.downloads.Load(); n != 1 {
		t.Errorf("%d downloads, want 1", n)
	}
}

func TestADamagedDownloadIsNotKept(t *testing.T) {
	m := newMachine(t)
	r := m.releases()
	r.damaged.Store(true)
	if folder, said, err := m.programs(); err == nil || !strings.Contains(said, "checksum mismatch") || !strings.Contains(said, "it compiles Kubernetes") {
		t.Errorf("took %q, %v, want it to name the checksum, and then to compile:\n%s", folder, err, said)
	}
	r.damaged.Store(false)
	if _, said, err := m.programs(); err != nil {
		t.Errorf("the next run: %v:\n%s", err, said)
	}
}

// The download has no kubelet.
func TestNothingIsDownloadedForACluster(t *testing.T) {
	m := newMachine(t)
	r := m.releases()
	if _, said, _ := m.programs("cluster"); r.downloads.Load() != 0 || !strings.Contains(said, "it compiles Kubernetes") {
		t.Errorf("%d downloads, want none and a build:\n%s", r.downloads.Load(), said)
	}
}
