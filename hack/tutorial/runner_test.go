//go:build e2e

package tutorial

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestProcedures first runs the procedures that need the cluster for themselves, and then the others side by side.
func TestProcedures(t *testing.T) {
	if os.Getenv("IMAGE") == "" || os.Getenv("LOCALKUBE_STATE") == "" {
		t.Fatal("this test deletes data in the cluster of the current kubectl context: run it with make procedures")
	}
	s3 := exec.CommandContext(t.Context(), "../localkube/s3")
	s3.Stderr = os.Stderr
	endpoint, err := s3.Output()
	if err != nil {
		t.Fatalf("hack/localkube/s3: %v", err)
	}
	env := []string{"AWS_ENDPOINT_URL=" + strings.TrimSpace(string(endpoint))}

	m := newManual(t)
	install := installation(m)
	var installed sync.Once
	selected := 0
	for _, p := range procedures(m) {
		t.Run(p.name, func(t *testing.T) {
			selected++
			if !p.alone {
				t.Parallel()
			}

			u := newUser(t, strings.ToLower(p.name), env)
			if !p.alone {
				installed.Do(func() { u.follow(install) })
			}
			for _, s := range p.steps {
				u.follow(s)
			}
		})
	}
	if selected == 0 {
		t.Error("RUN selects no procedure: their names are in hack/tutorial/procedures_test.go")
	}
}

// user has a terminal, a directory with the files of a clone that the manual names, and a namespace.
type user struct {
	t          *testing.T
	shell      shell
	namespace  string
	transcript string
}

// newUser removes the namespace when the test ends, and prints the transcript if it has failed.
func newUser(t *testing.T, namespace string, env []string) *user {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	u := &user{t: t, namespace: namespace}
	u.shell = shell{dir: t.TempDir(), start: t.TempDir(), env: append([]string{"NAMESPACE=" + namespace, "ROOT=" + root}, env...)}

	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if t.Failed() {
			state, _ := u.shell.run(ctx, "diagnose\n")
			t.Logf("the procedure so far:\n%s\nthe state of its namespace:\n%s", u.transcript, state)
		}
		if out, err := u.shell.run(ctx, "clean_up\n"); err != nil {
			t.Errorf("clean up: %v\n%s", err, out)
		}
	})
	u.follow(do(`. "$ROOT/hack/tutorial/user.bash"`, "set_up"))
	return u
}

// follow runs the blocks, and ends the test at the first that fails or does not print what its page shows.
func (u *user) follow(s script) {
	u.t.Helper()
	for _, b := range s.blocks {
		origin := "the test"
		if b.page != "" {
			origin = fmt.Sprintf("docs/%s, %q", b.page, b.section)
		}

		began := time.Now()
		out, err := u.shell.run(u.t.Context(), b.command())
		u.transcript += fmt.Sprintf("\n# %s (%s)\n%s--\n%s", origin, time.Since(began).Round(time.Second), b.command(), out)
		u.write("../../dist/tutorial/"+u.namespace+".log", u.transcript)
		if err != nil {
			u.t.Fatalf("these commands of %s ended with %v:\n%s--\n%s", origin, err, b.command(), out)
		}
		if b.page == "" {
			continue
		}

		if b.output != "" && !matches(b.output, strings.ReplaceAll(out, u.namespace, "shop")) {
			u.t.Errorf("%s shows:\n%sbut the commands have printed:\n%s", origin, b.output, out)
		}
		u.write(filepath.Join(u.shell.dir, "printed"), out) // for want_printed
	}
}

func (u *user) write(file, text string) {
	u.t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		u.t.Fatal(err)
	}
}
