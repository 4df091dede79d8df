//go:build e2e

package ecosystem

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/runner"
)

// patience bounds every wait. It is long, because the tests assert no duration and must pass on a busy machine.
const patience = 10 * time.Minute

// bridge is the address at which Pods reach the processes of the cluster's network, such as its DNS server.
const bridge = "10.244.0.1"

func TestMain(m *testing.M) {
	if _, err := os.Stat("dist/ecosystem"); err != nil {
		fmt.Fprintln(os.Stderr, "these tests need their own cluster: run make ecosystem")
		return
	}
	m.Run()
}

// try runs a program, and returns its output without surrounding space.
func try(stdin, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Stdin = strings.NewReader(stdin)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := try("", program, args...)
	must(t, err)
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until check returns nil, and logs how long that took.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(2 * time.Second) {
		err := check()
		if err == nil {
			t.Logf("%s (%v)", what, time.Since(start).Round(time.Second))
			return
		}
		if time.Since(start) > patience {
			t.Fatalf("waited %v until %s: %v", patience, what, err)
		}
	}
}

// start runs a third-party program until the test ends.
func start(t *testing.T, program string, args ...string) {
	t.Helper()
	runner.Start(t, filepath.Join("dist/ecosystem", program+".log"), exec.Command(program, args...))
}

// source logs the version of a module that a program was built from, and returns the module's directory.
func source(t *testing.T, program, module string) string {
	t.Helper()
	info, err := buildinfo.ReadFile(filepath.Join("dist/ecosystem/bin", program))
	must(t, err)
	for _, m := range append(info.Deps, &info.Main) {
		if m.Path == module {
			t.Logf("%s %s", program, m.Version)
			return filepath.Join(run(t, "go", "env", "GOMODCACHE"), module+"@"+m.Version)
		}
	}
	t.Fatalf("%s was not built from %s", program, module)
	return ""
}

// manual returns the YAML block of a page that contains the text.
func manual(t *testing.T, page, text string) string {
	t.Helper()
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(read(t, "docs/"+page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("docs/%s has no manifest with %q", page, text)
	return ""
}

// replace fails if the text lacks old, so that a change of the manual cannot disable a step.
func replace(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("%q is not in:\n%s", old, text)
	}
	return strings.ReplaceAll(text, old, replacement)
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	return string(text)
}

func write(t *testing.T, file, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(file), 0o755))
	must(t, os.WriteFile(file, []byte(text), 0o644))
}

// httpGet returns the body of a successful response. It ignores the machine's proxy settings.
func httpGet(url, host string) (string, error) {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	request.Host = host
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = errors.Join(err, fmt.Errorf("%s: %s: %s", url, response.Status, body))
	}
	return string(body), err
}

// operatorOverlay is the overlay that config/default recommends, for a directory two levels below config's parent.
const operatorOverlay = `
resources: [../../config/default]
images: [{name: controller, newName: localhost/kraft-operator, newTag: "1"}]
`

// installOperator does nothing if Flux has installed it.
var installOperator = sync.OnceValue(func() error {
	if _, err := try("", "kubectl", "get", "crd", "metadataquorums.kraft-operator.io"); err == nil {
		return nil
	}
	if err := os.WriteFile("dist/ecosystem/kustomization.yaml", []byte(operatorOverlay), 0o644); err != nil {
		return err
	}
	if _, err := try("", "kubectl", "apply", "--server-side", "-k", "dist/ecosystem"); err != nil {
		return err
	}
	_, err := try("", "kubectl", "wait", "crd", "--all", "--for=condition=Established", "--timeout=5m")
	return err
})

// namespace runs kubectl in one namespace.
type namespace struct {
	t    *testing.T
	name string
}

// newNamespace creates a namespace for the length of the test, in a cluster that has the operator.
func newNamespace(t *testing.T, name string) namespace {
	t.Helper()
	must(t, installOperator())
	run(t, "kubectl", "create", "namespace", name)
	n := namespace{t, name}
	t.Cleanup(n.remove)
	return n
}

// remove deletes the namespace, and shows its state first if the test has failed.
func (n namespace) remove() {
	if n.t.Failed() {
		state, _ := n.try("get", "mq,pods,hpa")
		n.t.Logf("in namespace %s:\n%s", n.name, state)
		if os.Getenv("KEEP") != "" {
			return
		}
	}
	n.kubectl("delete", "namespace", n.name, "--wait=false")
}

func (n namespace) try(args ...string) (string, error) {
	return try("", "kubectl", append([]string{"--namespace", n.name}, args...)...)
}

func (n namespace) kubectl(args ...string) string {
	n.t.Helper()
	out, err := n.try(args...)
	must(n.t, err)
	return out
}

func (n namespace) apply(manifest string) {
	n.t.Helper()
	_, err := try(manifest, "kubectl", "--namespace", n.name, "apply", "-f", "-")
	must(n.t, err)
}

// get evaluates a JSONPath on the objects, such as "mq orders" or "pods -l app=traefik".
func (n namespace) get(objects, path string) (string, error) {
	return n.try(append(strings.Fields("get "+objects), "-o", "jsonpath="+path)...)
}

func (n namespace) value(objects, path string) string {
	n.t.Helper()
	value, err := n.get(objects, path)
	must(n.t, err)
	return value
}

// await waits until a JSONPath has the value.
func (n namespace) await(what, objects, path, want string) {
	n.t.Helper()
	eventually(n.t, what, func() error {
		got, err := n.get(objects, path)
		if err == nil && got != want {
			err = fmt.Errorf("%s of %s is %q, want %q", path, objects, got, want)
		}
		return err
	})
}

// awaitCondition waits until the object's condition is true for its current spec.
func (n namespace) awaitCondition(what, object, condition string) {
	n.t.Helper()
	c := `.status.conditions[?(@.type=="` + condition + `")]`
	eventually(n.t, what, func() error {
		got, err := n.get(object, "{.metadata.generation} {"+c+".observedGeneration} {"+c+".status} {"+c+".message}")
		if f := strings.Fields(got); err == nil && (len(f) < 3 || f[0] != f[1] || f[2] != "True") {
			err = fmt.Errorf("generation, observed generation and %s of %s: %s", condition, object, got)
		}
		return err
	})
}

// processes identifies the running containers of the Pods with these labels: it changes with every restart.
func (n namespace) processes(selector string) string {
	n.t.Helper()
	return n.value("pods -l "+selector, `{range .items[*]}{.metadata.name} {.status.containerStatuses[*].containerID}{"\n"}{end}`)
}
