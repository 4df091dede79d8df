package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/released"
)

// Every command and flag is recorded, and none is ever removed.
func TestReleasedCommandsStay(t *testing.T) {
	released.CheckCommands(t, "testdata/commands.txt", newRoot(&Env{}), *update)
}

// names collects what a running quorum shows.
type names map[string]bool

func (n names) add(parts ...string) { n[strings.Join(parts, " ")] = true }

// keys adds the names of all fields of JSON, which may be several values.
func (n names) keys(t *testing.T, of string, raw []byte) {
	t.Helper()
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for key, value := range v {
				n.add("json", of, path+"."+key)
				walk(path+"."+key, value)
			}
		case []any:
			for _, value := range v {
				walk(path+"[]", value)
			}
		}
	}
	for d := json.NewDecoder(bytes.NewReader(raw)); ; {
		var v any
		if err := d.Decode(&v); err == io.EOF {
			return
		} else if err != nil {
			t.Fatalf("%s: %v\n%s", of, err, raw)
		}
		walk("", v)
	}
}

// get returns the body of a route's response, or nil for an error response.
func get(t *testing.T, address, route string) []byte {
	t.Helper()
	r, err := http.Get("http://" + address + route)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		return nil
	}
	return body
}

// A running quorum still serves the released routes and metrics, and the released JSON keys are at their places. New names are
// recorded from the source, by hack/verify.
func TestReleasedOutputStays(t *testing.T) {
	now := names{}
	dev := start(t, "dev", "-o", "json")
	a := dev.addresses(t)
	appendAndRead(t, a.Client, 0, 10)
	run := func(args ...string) []byte {
		t.Helper()
		var out bytes.Buffer
		env := (&container{t: t}).env(args...)
		env.Stdout = &out
		if code := Run(t.Context(), env); code != 0 {
			t.Fatalf("%v: %d, %s", args, code, env.Stderr)
		}
		return out.Bytes()
	}
	controllers, clients := strings.Join(a.Controller, ","), strings.Join(a.Client, ",")
	run("handoff", "--bootstrap-controller", controllers)
	for deadline := time.Now().Add(20 * time.Second); !now["json describe replication .observers[].nodeId"]; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the new leader has not heard of the observer for 20 s")
		}
		now.keys(t, "describe replication", run("describe", "replication", "-o", "json", "--bootstrap-controller", controllers))
	}
	now.keys(t, "append", run("append", "greeting", "hello", "-o", "json", "--bootstrap", clients))
	now.keys(t, "read", run("read", "-o", "json", "--bootstrap", clients))
	now.keys(t, "describe status", run("describe", "status", "-o", "json", "--bootstrap-controller", controllers))
	for _, address := range a.Health {
		for _, route := range []string{"/livez", "/readyz", "/metrics", "/v1/status"} {
			for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(20 * time.Millisecond) {
				body := get(t, address, route)
				if body == nil && time.Now().Before(deadline) {
					continue // not ready yet
				}
				if body != nil {
					now.add("route", route)
				}
				if route == "/v1/status" {
					now.keys(t, route, body)
				}
				if route == "/metrics" {
					for line := range strings.Lines(string(body)) {
						if name, ok := strings.CutPrefix(line, "# TYPE "); ok {
							now.add("metric", strings.TrimSpace(name))
						}
					}
				}
				break
			}
		}
	}
	dev.stop(t)

	for _, line := range released.Read(t, "testdata/output.txt") {
		if !now[line] {
			t.Errorf("gone, though released: %s", line)
		}
	}
}
