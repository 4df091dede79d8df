package cli

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// A file flag accepts anything readable: "-" for standard input, or a named pipe such as a shell
// creates for <(command).
func TestConfigurationFromAPipe(t *testing.T) {
	env, _, stderr := world(t, "format", "-c", "-", "-t", "c", "-s")
	env.Stdin = strings.NewReader(properties)
	if code := Run(t.Context(), env); code != 0 {
		t.Errorf("--config -: code %d, %s", code, stderr)
	}

	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	dir := t.TempDir()
	name := fmt.Sprintf("/dev/fd/%d", r.Fd())
	if _, err := os.Stat(name); err != nil {
		need.Missing(t, "this machine has no /dev/fd: %v", err)
	}
	if _, err := w.WriteString(strings.Replace(properties, "/data", dir, 1)); err != nil {
		t.Fatal(err)
	}
	w.Close()
	env, _, stderr = world(t, "format", "-c", name, "-t", "c", "-s")
	env.FS = vfs.OS
	if code := Run(t.Context(), env); code != 0 {
		t.Errorf("--config %s: code %d, %s", name, code, stderr)
	}
}

// A wrong file is rejected before all of it is read into memory.
func TestWrongFileAsConfiguration(t *testing.T) {
	env, _, stderr := world(t, "format", "-c", "/etc/q", "-t", "c", "-s")
	if err := vfs.WriteFile(env.FS, "/etc/q", bytes.Repeat([]byte("a=b\n"), config.MaxBytes)); err != nil {
		t.Fatal(err)
	}
	if code := Run(t.Context(), env); code == 0 || stderr.String() != "quorum: /etc/q: it is larger than 1048576 bytes: is it the right file?\n" {
		t.Errorf("code %d, %s", code, stderr)
	}
}
