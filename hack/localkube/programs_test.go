// Package localkube_test tests the scripts in this directory, with fake programs that only print a
// version.
package localkube_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

var all = []string{"kube-apiserver", "etcd", "kubectl", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet"}

// machine is an environment that has only the tools that the scripts need.
type machine struct {
	t       *testing.T
	folder  string
	path    string
	setting []string
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{t: t, folder: t.TempDir()}
	m.path = m.make("tools")
	for _, tool := range []string{"bash", "basename", "cat", "chmod", "cksum", "dirname", "grep", "ln", "mkdir", "mv", "rm", "sed", "sleep", "tail", "wc"} {
		program, err := exec.LookPath(tool)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(program, filepath.Join(m.path, tool)); err != nil {
			t.Fatal(err)
		}
	}
	if flock, err := exec.LookPath("flock"); err == nil {
		_ = os.Symlink(flock, filepath.Join(m.path, "flock"))
	}
	m.program(m.path, "go", "echo 'no route to the module proxy' >&2; exit 1")
	return m
}

func (m *machine) make(name string) string {
	m.t.Helper()
	path := filepath.Join(m.folder, name)
	if err := os.MkdirAll(path, 0o755); err != nil {
		m.t.Fatal(err)
	}
	return path
}

func (m *machine) program(folder, name, script string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(folder, name), []byte("#!"+filepath.Join(m.path, "bash")+"\n"+script+"\n"), 0o755); err != nil {
		m.t.Fatal(err)
	}
}

// kubernetes creates a directory with fake programs of that version.
func (m *machine) kubernetes(name, version string, programs ...string) string {
	m.t.Helper()
	folder := m.make(name)
	for _, p := range programs {
		m.program(folder, p, "echo 'Kubernetes "+version+"'")
	}
	return folder
}

// installer creates a fake micromamba, which installs programs of the requested version.
func (m *machine) installer() {
	m.program(m.path, "micromamba", `echo "$@" >>`+m.folder+`/installs
while [ "$1" != -p ]; do shift; done
sleep 0.2
mkdir -p "$2/bin"
for argument; do case $argument in kubernetes-server=*) version=${argument#*=} ;; esac; done
for name in `+strings.Join(all, " ")+`; do
	echo "#!`+m.path+`/bash
	echo Kubernetes v$version.9" >"$2/bin/$name"
	chmod 755 "$2/bin/$name"
done`)
}

// programs runs the script, and returns the directory that it found and its messages.
func (m *machine) programs(args ...string) (folder, said string, err error) {
	need.Uncached()
	cmd := exec.CommandContext(m.t.Context(), "./programs", args...)
	cmd.Env = append([]string{"PATH=" + m.path, "HOME=" + m.folder, "LOCALKUBE_CACHE=" + filepath.Join(m.folder, "cache")}, m.setting...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), stderr.String(), err
}

func TestProgramsThatDoNotFitAreLeft(t *testing.T) {
	for name, c := range map[string]struct {
		make func(m *machine) string // creates the unsuitable directory
		want string
	}{
		"half a set": {func(m *machine) string { return m.kubernetes("given", "v1.34.3", all[:3]...) }, "it has no kube-controller-manager"},
		"an older kubelet": {func(m *machine) string {
			m.kubernetes("given", "v1.34.3", all...)
			return m.kubernetes("given", "v1.28.1", "kubelet")
		}, "its kubelet is v1.28.1, its kube-apiserver v1.34.3"},
		"all too old": {func(m *machine) string { return m.kubernetes("given", "v1.20.2-beta+1", all...) }, "it has Kubernetes v1.20.2-beta+1, and 1.32 is the oldest"},
		"another architecture": {func(m *machine) string {
			folder := m.kubernetes("given", "v1.34.3", all...)
			if err := os.WriteFile(filepath.Join(folder, "etcd"), []byte("\x7fELF\x02\x01\x01 of no machine"), 0o755); err != nil {
				t.Fatal(err)
			}
			return folder
		}, "etcd does not run here"},
		"no programs of Kubernetes": {func(m *machine) string {
			folder := m.kubernetes("given", "v1.34.3", all...)
			m.program(folder, "kube-apiserver", "echo hello")
			return folder
		}, "kube-apiserver reports no version: hello"},
		"no folder": {func(m *machine) string { return filepath.Join(m.folder, "absent") }, "it has no kube-apiserver"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			given := c.make(m)
			good := m.kubernetes("good", "v1.33.1", all...)
			m.setting = []string{"KUBEBUILDER_ASSETS=" + given}
			m.path = m.path + ":" + good
			folder, said, err := m.programs("cluster")
			if folder != good || err != nil || !strings.Contains(said, given+" cannot be used: "+c.want) || !strings.Contains(said, "Kubernetes v1.33.1 from PATH") {
				t.Errorf("took %q, %v, want %q, and it to say %q:\n%s", folder, err, good, c.want, said)
			}
		})
	}
}

func TestThreeProgramsAreEnoughForEnvtest(t *testing.T) {
	m := newMachine(t)
	given := m.kubernetes("a folder", "v1.34.3", all[:3]...)
	m.setting = []string{"KUBEBUILDER_ASSETS=" + given}
	if folder, said, err := m.programs(); folder != given || err != nil {
		t.Errorf("took %q, %v, want %q:\n%s", folder, err, given, said)
	}
}

func TestTheVersionThatIsAskedForIsInstalledOnce(t *testing.T) {
	m := newMachine(t)
	m.installer()
	m.setting = []string{"KUBERNETES=v1.33", "KUBEBUILDER_ASSETS=" + m.kubernetes("given", "v1.34.3", all...)}
	m.make("cache/conda-forge-1.33.part/bin") // an installation that was interrupted
	var group sync.WaitGroup
	for range 3 {
		group.Go(func() {
			folder, said, err := m.programs("cluster")
			if want := filepath.Join(m.folder, "cache/conda-forge-1.33/bin"); folder != want || err != nil || !strings.Contains(said, "Kubernetes v1.33.9 from conda-forge") {
				t.Errorf("took %q, %v, want %q:\n%s", folder, err, want, said)
			}
		})
	}
	group.Wait()
	installs, err := os.ReadFile(filepath.Join(m.folder, "installs"))
	if err != nil || strings.Count(string(installs), "\n") != 1 {
		t.Errorf("%v; it was installed so often:\n%s", err, installs)
	}
}

func TestWithoutKubernetesItSaysWhatHelps(t *testing.T) {
	m := newMachine(t)
	m.program(m.path, "mamba", "echo 'could not reach conda-forge'; exit 1")
	folder, said, err := m.programs("cluster")
	if err == nil || folder != "" {
		t.Errorf("found %q", folder)
	}
	for _, want := range []string{"could not reach conda-forge", "no route to the module proxy", "install micromamba", "KUBEBUILDER_ASSETS=FOLDER"} {
		if !strings.Contains(said, want) {
			t.Errorf("it does not say %q:\n%s", want, said)
		}
	}
}

func TestWrongSettings(t *testing.T) {
	m := newMachine(t)
	for setting, want := range map[string]string{
		"KUBERNETES=latest": "KUBERNETES=latest is not a version such as 1.34",
		"LOCALKUBE_CACHE=" + filepath.Join(m.path, "bash"): "set LOCALKUBE_CACHE to a writable directory",
	} {
		m.setting = []string{setting}
		if folder, said, err := m.programs("cluster"); err == nil || !strings.Contains(said, want) {
			t.Errorf("%s: got %q, %v, want it to say %q:\n%s", setting, folder, err, want, said)
		}
	}
}
