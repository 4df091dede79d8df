package localkube_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

func TestKernelLoadsOrNamesWhatIsMissing(t *testing.T) {
	need.Uncached()
	const controllers = "cpuset cpu io memory pids"
	for name, c := range map[string]struct {
		modprobe    string // loading br_netfilter creates the file $HOME/loaded
		controllers string // empty with cgroups v1
		readOnly    bool
		refusal     string
		enabled     string
	}{
		"cgroups v1":             {modprobe: `: >"$HOME/loaded"`},
		"cgroups v2":             {modprobe: `: >"$HOME/loaded"`, controllers: controllers, enabled: "+cpu\n+cpuset\n+memory\n+pids\n"},
		"no module":              {modprobe: "exit 1", refusal: "kernel modules: br_netfilter."},
		"no memory controller":   {modprobe: `: >"$HOME/loaded"`, controllers: "cpuset cpu pids", refusal: "cgroup_enable=memory"},
		"cgroups of a container": {modprobe: `: >"$HOME/loaded"`, controllers: controllers, readOnly: true, refusal: "--cgroupns=host"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.program(m.path, "unshare", `[ "$2" != sysctl ] || [ -e "$HOME/loaded" ]`)
			m.program(m.path, "modprobe", c.modprobe)
			cgroups := m.make("cgroup")
			if c.controllers != "" {
				if err := os.WriteFile(filepath.Join(cgroups, "cgroup.controllers"), []byte(c.controllers), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if c.readOnly {
				m.make("cgroup/cgroup.subtree_control") // not even root can write to a directory
			}
			cmd := exec.CommandContext(t.Context(), "./kernel", cgroups)
			cmd.Env = []string{"PATH=" + m.path, "HOME=" + m.folder}
			said, err := cmd.CombinedOutput()
			if (err != nil) != (c.refusal != "") || !strings.Contains(string(said), c.refusal) {
				t.Fatalf("got %v: %s; want the refusal %q", err, said, c.refusal)
			}
			if err != nil {
				return
			}
			for _, level := range []string{".", "localkube"} {
				if got, _ := os.ReadFile(filepath.Join(cgroups, level, "cgroup.subtree_control")); string(got) != c.enabled {
					t.Errorf("enabled %q in %s, want %q", got, level, c.enabled)
				}
			}
		})
	}
}
