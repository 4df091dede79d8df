package main

import (
	"flag"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

var update = flag.Bool("update", false, "rewrite deps.txt")

// The quorum binary links only what deps.txt lists. A new line there needs review: no Kubernetes, and
// at most 32 modules.
func TestDependencies(t *testing.T) {
	var modules []string
	for line := range strings.Lines(list(t, "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", ".")) {
		if m := strings.TrimSpace(line); m != "" && m != "github.com/kraft-operator/kraft-operator" && !slices.Contains(modules, m) {
			modules = append(modules, m)
		}
	}
	slices.Sort(modules)
	got := strings.Join(modules, "\n") + "\n"
	if *update {
		if err := os.WriteFile("deps.txt", []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile("deps.txt")
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("the binary links\n%swhile deps.txt has\n%sif that is meant: go test ./quorum -update", got, want)
	}
	if len(modules) > 32 {
		t.Errorf("%d modules, at most 32 are wanted", len(modules))
	}
	if strings.Contains(got, "k8s.io") {
		t.Error("the member must not know Kubernetes")
	}
}

// TestKafkaMessagesStayAtTheBorder: only wire, client and the server's request handlers and access checks know Kafka's messages.
func TestKafkaMessagesStayAtTheBorder(t *testing.T) {
	border := []string{
		"wire", "server", "server/internal/access",
		"client", "client/internal/session", "client/internal/history", "client/internal/follow", "client/internal/write",
	}
	for line := range strings.Lines(list(t, "-f", "{{.ImportPath}} {{join .Imports \" \"}}", "./...")) {
		name, imports, _ := strings.Cut(strings.TrimSpace(line), " ")
		_, name, _ = strings.Cut(name, "/quorum/")
		if slices.Contains(border, name) {
			continue
		}
		if slices.Contains(strings.Fields(imports), "github.com/twmb/franz-go/pkg/kmsg") {
			t.Errorf("%s imports kmsg", name)
		}
	}
}

func list(t *testing.T, args ...string) string {
	t.Helper()
	need.Uncached()
	out, err := exec.CommandContext(t.Context(), "go", append([]string{"list", "-buildvcs=false"}, args...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// franz-go's client would add 4 MB, and a second way to retry a write. Only its messages and error codes are wanted.
func TestNoProgramLinksAKafkaClient(t *testing.T) {
	for _, program := range []string{".", "..", "../controllers/kubectl-quorum"} {
		if slices.Contains(strings.Fields(list(t, "-deps", program)), "github.com/twmb/franz-go/pkg/kgo") {
			t.Errorf("the program in %s links kgo", program)
		}
	}
}
