//go:build e2e

package ecosystem

import (
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/runner"
)

// repository is a clone of a Git repository that Flux watches. With Argo CD or git-sync, the field flux is unset.
type repository struct {
	t    *testing.T
	dir  string
	flux namespace
}

// startFlux starts Flux's controllers for a test. They reconcile only the objects in a namespace of their own, so that tests can run at
// the same time.
func startFlux(t *testing.T, name string, port int) *repository {
	t.Helper()
	r := &repository{t: t, dir: t.TempDir(), flux: namespace{t, "flux-" + name}}
	run(t, "kubectl", "create", "namespace", r.flux.name)
	sources := source(t, "source-controller", "github.com/fluxcd/source-controller")
	kustomize := source(t, "kustomize-controller", "github.com/fluxcd/kustomize-controller")
	r.flux.kubectl("apply", "--server-side", "-f", sources+"/config/crd/bases", "-f", kustomize+"/config/crd/bases")
	r.flux.kubectl("wait", "crd", "--all", "--for=condition=Established", "--timeout=5m")

	storage := fmt.Sprintf("127.0.0.1:%d", port)
	for program, args := range map[string][]string{
		"source-controller":    {"--storage-path", t.TempDir(), "--storage-addr", storage, "--storage-adv-addr", storage},
		"kustomize-controller": {"--requeue-dependency=2s"},
	} {
		cmd := exec.Command(program, append(args, "--watch-all-namespaces=false", "--metrics-addr=0", "--health-addr=127.0.0.1:0")...)
		cmd.Env = append(os.Environ(), "RUNTIME_NAMESPACE="+r.flux.name)
		runner.Start(t, filepath.Join("dist/ecosystem", program+"-"+name+".log"), cmd)
	}

	server := httptest.NewServer(r.create())
	t.Cleanup(server.Close)
	// The short interval takes the place of a webhook.
	r.flux.apply(`
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata: {name: flux-system}
spec: {url: "` + server.URL + `/repository.git", ref: {branch: main}, interval: 1s}
`)
	return r
}

// create initializes the clone and its origin, and returns a handler that serves the origin as /repository.git.
func (r *repository) create() http.Handler {
	r.t.Helper()
	served := r.t.TempDir()
	run(r.t, "git", "init", "--bare", "--initial-branch=main", served+"/repository.git")
	run(r.t, "git", "clone", served+"/repository.git", r.dir)
	r.git("symbolic-ref", "HEAD", "refs/heads/main")
	return &cgi.Handler{
		Path: run(r.t, "git", "--exec-path") + "/git-http-backend",
		Env:  []string{"GIT_PROJECT_ROOT=" + served, "GIT_HTTP_EXPORT_ALL=1"},
	}
}

func (r *repository) git(args ...string) string {
	r.t.Helper()
	settings := []string{"-C", r.dir, "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}
	return run(r.t, "git", append(settings, args...)...)
}

func (r *repository) write(file, text string) {
	r.t.Helper()
	write(r.t, filepath.Join(r.dir, file), text)
}

func (r *repository) edit(file, old, replacement string) {
	r.t.Helper()
	r.write(file, replace(r.t, read(r.t, filepath.Join(r.dir, file)), old, replacement))
}

// copy copies a directory of this project.
func (r *repository) copy(from, to string) {
	r.t.Helper()
	must(r.t, os.CopyFS(filepath.Join(r.dir, to), os.DirFS(from)))
}

func (r *repository) push(message string) {
	r.t.Helper()
	r.git("add", "--all")
	r.git("commit", "--allow-empty", "--message", message)
	r.git("push", "origin", "main")
}

// reconcile makes Flux apply a directory, and wait for its objects.
func (r *repository) reconcile(name, dir string) {
	r.t.Helper()
	r.flux.apply(fmt.Sprintf(`
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: %s}
spec: {sourceRef: {kind: GitRepository, name: flux-system}, path: %s, prune: true, wait: true, interval: 20s, timeout: 1m}
`, name, dir))
}

const fluxStatus = `{.status.lastAppliedRevision} {.status.conditions[?(@.type=="Ready")].status}`

// await waits until Flux reports that a Kustomization has the last commit, and is healthy.
func (r *repository) await(name string) {
	r.t.Helper()
	r.flux.await("Flux has applied the commit to "+name, "kustomization "+name, fluxStatus, "main@sha1:"+r.git("rev-parse", "HEAD")+" True")
}
