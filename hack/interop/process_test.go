//go:build interop

package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/internal/testing/runner"
)

// The programs that TestMain builds. Compiling during the tests would delay the members' elections.
var (
	quorumBinary string // the program under test
	goClients    string // the program in clients
	goExample    string // docs/examples/flags
	classes      string // the directory of our Java classes
)

func TestMain(m *testing.M) {
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "kraft-interop-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		quorumBinary, goClients, classes = filepath.Join(dir, "quorum"), filepath.Join(dir, "clients"), filepath.Join(dir, "classes")
		goExample = filepath.Join(dir, "flags")
		builds := []program{
			{"go", "build", "-o", quorumBinary, "../../quorum"},
			{"go", "build", "-o", goExample, "../../docs/examples/flags"},
			{"go", "build", "-C", "clients", "-o", goClients},
		}
		if lib := os.Getenv("KAFKA_LIB"); lib != "" {
			builds = append(builds, program{
				"javac", "-proc:none", "-cp", lib + "/*", "-d", classes,
				"clients/Client.java", "clients/Audit.java", "tools/Tools.java", "tools/Lines.java", "../../docs/examples/Flags.java",
			})
		}
		for _, build := range builds {
			if out, err := exec.Command(build[0], build[1:]...).CombinedOutput(); err != nil {
				fmt.Fprintf(os.Stderr, "%s: %v\n%s", build, err, out)
				return 1
			}
		}
		return m.Run()
	}())
}

// Most tests here wait for Java, elections or clients. So one test of each kind runs at a time. More
// would delay elections on two CPUs.
var (
	electing = make(chan struct{}, 1) // quorums with members that run Java
	asking   = make(chan struct{}, 1) // clients and tools that use our quorum
)

// inTurn runs a test in parallel with at most one test of the other kind.
func inTurn(t *testing.T, kind chan struct{}) {
	t.Parallel()
	kind <- struct{}{}
	t.Cleanup(func() { <-kind })
}

// program is a command line before its arguments.
type program []string

func quorum() program { return program{quorumBinary} }

// java runs Java with Kafka's jars and further class path entries, and with flags that make it start quickly. The jars come
// first, because Java otherwise ignores the class archive that make interop builds.
func java(classPath ...string) program {
	jars := []string{os.Getenv("KAFKA_LIB") + "/*"}
	return slices.Concat(
		program{"java", "-Xms64m", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"},
		strings.Fields(os.Getenv("KAFKA_JAVA_FLAGS")),
		program{"-cp", strings.Join(append(jars, classPath...), ":")})
}

// kafka runs a class of Apache Kafka, or our own class that uses it. The test is skipped if Kafka's
// jars are missing.
func kafka(t *testing.T, class string) program {
	t.Helper()
	if os.Getenv("KAFKA_LIB") == "" {
		need.Missing(t, "no Apache Kafka: make interop gathers it where there are java and mvn")
	}
	return append(java(classes, "tools"), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", class)
}

// output runs the program, expects it to succeed, and returns its output.
func (p program) output(t *testing.T, args ...string) string {
	t.Helper()
	stdout, stderr, err := p.run(t, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", filepath.Base(p[0]), strings.Join(args, " "), err, stdout, stderr)
	}
	return stdout
}

// fails runs the program, and expects it to fail with a message.
func (p program) fails(t *testing.T, why string, args ...string) {
	t.Helper()
	stdout, stderr, err := p.run(t, args...)
	if err == nil || !strings.Contains(stdout+stderr, why) {
		t.Errorf("%s %s: %v, want it to fail and say %s\n%s%s", filepath.Base(p[0]), strings.Join(args, " "), err, why, stdout, stderr)
	}
}

func (p program) run(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out, bad strings.Builder
	c := exec.CommandContext(ctx, p[0], slices.Concat(p[1:], args)...)
	c.Stdout, c.Stderr = &out, &bad
	c.WaitDelay = 10 * time.Second // go run leaves its program behind when it is killed
	err = c.Run()
	return out.String(), bad.String(), err
}

type process = runner.Process

// start starts the program in the background.
func (p program) start(t *testing.T, name string, args ...string) *process {
	t.Helper()
	return runner.Start(t, filepath.Join(t.TempDir(), name+".log"), exec.Command(p[0], slices.Concat(p[1:], args)...))
}

// eventually polls until the condition holds. Until then the condition returns what it is waiting for.
func eventually(t *testing.T, patience time.Duration, missing func() string) {
	t.Helper()
	until(t, patience, 50*time.Millisecond, missing)
}

func until(t *testing.T, patience, pause time.Duration, missing func() string) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for {
		what := missing()
		if what == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %s still waiting for %s", patience, what)
		}
		time.Sleep(pause)
	}
}

// writeFile writes lines into a new file of the test and returns its name.
func writeFile(t *testing.T, name string, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
