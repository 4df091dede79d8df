//go:build tools

package main

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// TestPushedImageIsOneForAllArchitectures pushes to a registry on loopback, which crane also serves.
func TestPushedImageIsOneForAllArchitectures(t *testing.T) {
	dir := t.TempDir()
	for _, arch := range []string{"amd64", "arm64"} {
		if err := os.WriteFile(filepath.Join(dir, arch), []byte(arch), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	free, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	registry := free.Addr().String()
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	crane, err := exec.CommandContext(t.Context(), "../tools/built", "crane").Output()
	if err != nil {
		t.Fatal(err)
	}
	server := exec.CommandContext(t.Context(), strings.TrimSpace(string(crane)), "registry", "serve", "--address", registry)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the context's end has killed it
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", registry)
		if err == nil {
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
			break
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}

	archive, name := filepath.Join(dir, "image.tar"), registry+"/kraft-operator:v1"
	if err := run([]string{"--name", name, "--arch", "amd64,arm64", "--compress", "--out", archive, "/manager=" + dir + "/{arch}"}); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "./push", archive, name, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	response, err := http.Get("http://" + registry + "/v2/kraft-operator/manifests/v1")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var pushed v1.IndexManifest
	if err := json.NewDecoder(response.Body).Decode(&pushed); err != nil {
		t.Fatal(err)
	}
	if len(pushed.Manifests) != 2 || pushed.Manifests[1].Platform.Architecture != "arm64" {
		t.Errorf("the registry has %+v, want one manifest for each architecture", pushed)
	}
	digest := response.Header.Get("Docker-Content-Digest")
	for _, file := range []string{"kustomization.yaml", "values.yaml"} {
		if text, err := os.ReadFile(filepath.Join(dir, file)); err != nil || !strings.Contains(string(text), digest) {
			t.Errorf("%s does not name %s: %v\n%s", file, digest, err, text)
		}
	}
}
