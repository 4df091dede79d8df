package localkube_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

func TestAWaitEndsAndSaysWhy(t *testing.T) {
	need.Uncached()
	for name, c := range map[string]struct {
		script, timeout string
		want            []string // nil if the wait succeeds
	}{
		"the second attempt succeeds": {script: `wait_for fail-once`, timeout: "600"},
		"the deadline passes":         {script: `wait_for refuse`, timeout: "0", want: []string{"gave up after 0 s", "waiting for: refuse", "connection refused"}},
		"the node exits": {
			script: `sleep 0 & echo $! >"$LOCALKUBE_STATE/node-1.pid"; wait; wait_for_box node-1 refuse`, timeout: "600",
			want: []string{"node-1 exited", "connection refused", "no cgroup"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.program(m.path, "refuse", "echo connection refused >&2; exit 1")
			m.program(m.path, "fail-once", `! mkdir "$HOME/tried"`)
			if err := os.WriteFile(filepath.Join(m.make("state/node-1"), "kubelet.log"), []byte("no cgroup\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), "bash", "-euc", ". ./env; "+c.script)
			cmd.Env = []string{"PATH=" + m.path, "HOME=" + m.folder, "LOCALKUBE_STATE=" + m.make("state"), "LOCALKUBE_TIMEOUT=" + c.timeout}
			said, err := cmd.CombinedOutput()
			if (err != nil) != (c.want != nil) {
				t.Fatalf("got %v: %s", err, said)
			}
			for _, want := range c.want {
				if !strings.Contains(string(said), want) {
					t.Errorf("the output lacks %q:\n%s", want, said)
				}
			}
		})
	}
}
