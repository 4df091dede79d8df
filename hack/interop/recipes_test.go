//go:build interop

package interop

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// recipe returns the first code block of a language in a page of docs.
func recipe(t *testing.T, page, language string) string {
	t.Helper()
	return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(readFile(t, "../../docs/"+page))[1]
}

func putFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestTraefikServesRoutesFromGit(t *testing.T) {
	const example = "../../docs/examples/traefik/"
	if os.Getenv("TRAEFIK") == "" {
		need.Missing(t, "no Traefik: make interop installs it")
	}
	inTurn(t, asking)
	c := newCluster(t, true, ours, ours, ours)
	c.start(c.members...)
	var servers []string
	for _, m := range c.members {
		servers = append(servers, m.client())
	}
	cli := program{"env", "QUORUM_BOOTSTRAP_SERVER=" + strings.Join(servers, ","), quorumBinary}
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "shop at ", r.Host) }))
	defer shop.Close()
	checkout, files, web := t.TempDir(), t.TempDir(), newAddress()+":8000"
	health := newAddress() + ":8081"
	follow := []string{"sync", "routes/", files, "--require=routes.yaml", "--health", health}
	sidecar := cli.start(t, "sync", follow...)
	sidecar.Says(t, "The prefix has no keys")
	traefik := program{os.Getenv("TRAEFIK"), "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false"}
	for _, arg := range regexp.MustCompile(`(?m)^ +- (--\S+)`).FindAllStringSubmatch(readFile(t, example+"app/deployment.yaml"), -1) {
		traefik = append(traefik, strings.NewReplacer(":8000", web, "/files", files).Replace(arg[1]))
	}
	traefik.start(t, "traefik")

	routed := func(host string) {
		t.Helper()
		until(t, time.Minute, 5*time.Millisecond, func() string {
			request, _ := http.NewRequest(http.MethodGet, "http://"+web, nil)
			request.Host = host
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err.Error()
			}
			defer response.Body.Close()
			if body, _ := io.ReadAll(response.Body); string(body) != "shop at "+host {
				return fmt.Sprintf("a route to %s: Traefik responds %s", host, body)
			}
			return ""
		})
	}
	const changes = 100
	var host string
	for i := range changes {
		switch i {
		case changes / 3:
			dev{controller: c.controllers()}.handOff(t)
		case 2 * changes / 3:
			c.get(dev{controller: c.controllers()}.describe(t).LeaderID).process.Send(syscall.SIGKILL)
		}
		host = fmt.Sprintf("shop-%d.example.com", i)
		edit := strings.NewReplacer("shop.example.com", host, "http://shop:8080", shop.URL)
		putFile(t, filepath.Join(checkout, "routes.yaml"), edit.Replace(readFile(t, example+"writer/routes/routes.yaml")))
		cli.output(t, "apply", checkout, "--prefix", "routes/", "--prune", "--wait", health, "--timeout", "50s")
		routed(host)
	}

	for _, m := range c.members {
		m.process.Kill()
	}
	sidecar.Kill()
	cli.start(t, "sync", follow...).Says(t, "Cannot load the keys")
	routed(host)
	t.Logf("interop: Traefik served %d route changes across a handoff and a killed leader, and routes without a quorum", changes)
}

func TestFlagdFollowsGit(t *testing.T) {
	if os.Getenv("NODE_PATH") == "" {
		need.Missing(t, "flagd's provider is not here: make interop says why")
	}
	inTurn(t, asking)
	d := startDev(t)
	checkout, files := t.TempDir(), t.TempDir()
	git := program{"env", "GIT_CONFIG_GLOBAL=/dev/null", "git", "-C", checkout, "-c", "user.name=test", "-c", "user.email=test@example.com"}
	current := filepath.Join(t.TempDir(), "current")
	publish := func() { // as git-sync does
		worktree := t.TempDir()
		git.output(t, "worktree", "add", "--detach", worktree)
		if err := errors.Join(os.Symlink(worktree, current+".new"), os.Rename(current+".new", current)); err != nil {
			t.Fatal(err)
		}
	}
	commit := func(text string) {
		putFile(t, filepath.Join(checkout, "flags.json"), text)
		git.output(t, "add", ".")
		git.output(t, "commit", "-m", "Change a flag")
		publish()
	}
	flags := readFile(t, "../../docs/examples/flagd/flags.json")
	git.output(t, "init")
	commit(flags)
	quorum().start(t, "apply", "apply", current, "--prefix", "flags/", "--watch", "--bootstrap", d.bootstrap)
	quorum().start(t, "sync", "sync", "flags/", files, "--require=flags.json", "--bootstrap", d.bootstrap).Says(t, "Updated the files")
	provider := program{"node"}.start(t, "provider", "clients/flagd.js", filepath.Join(files, "flags.json"))
	provider.Says(t, "value 1: false")
	commit(strings.Replace(flags, `"defaultVariant": "off"`, `"defaultVariant": "on"`, 1))
	provider.Says(t, "value 2: true")
	git.output(t, "revert", "--no-edit", "HEAD")
	publish()
	provider.Says(t, "value 3: false")
}

func TestKcacheRunsOnItsDefaults(t *testing.T) {
	if os.Getenv("KAFKA_LIB") == "" {
		need.Missing(t, "kcache is not here: make interop says why")
	}
	inTurn(t, asking)
	d := startDev(t, "--topic", "_cache")
	source := writeFile(t, "Recipe.java", "import io.kcache.*; import java.util.Map; import org.apache.kafka.common.serialization.Serdes;",
		"class Recipe { public static void main(String[] args) throws Exception {", recipe(t, "examples/frameworks.md", "java"), "} }")
	append(program{"env", "BOOTSTRAP=" + d.bootstrap}, java()...).output(t, source)
	if got := quorum().output(t, "list", "--bootstrap", d.bootstrap); got != "greeting\thello\n" {
		t.Errorf("quorum list printed %q", got)
	}
}

// Each transaction sets the files first and last to one number. With many files between them, sync recycles its directories.
func TestKilledSyncNeverShowsHalfATransaction(t *testing.T) {
	inTurn(t, asking)
	d := startDev(t)
	table, err := new(client.Client).OpenTable(t.Context(), strings.Split(d.bootstrap, ","), client.TableOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	for _, between := range []int{50, 1100} {
		prefix, files := fmt.Sprint(between, "/"), t.TempDir()
		var stop atomic.Bool
		var running sync.WaitGroup
		halt := func() { stop.Store(true); running.Wait() }
		defer halt()
		running.Go(func() {
			for n := 0; !stop.Load(); n++ {
				_, err := table.Txn(t.Context(), func(tx *client.Tx) error {
					for i := 0; n == 0 && i < between; i++ {
						tx.Put(fmt.Sprint(prefix, "g/", i), nil)
					}
					tx.Put(prefix+"first", fmt.Append(nil, n))
					tx.Put(prefix+"last", fmt.Append(nil, n))
					return nil
				})
				if err != nil {
					t.Error(err)
					return
				}
				time.Sleep(2 * time.Millisecond)
			}
		})
		eventually(t, time.Minute, func() string { // before it, sync would correctly show no files
			if _, stderr, err := quorum().run(t, "get", prefix+"last", "--bootstrap", d.bootstrap); err != nil {
				return "the first transaction: " + stderr
			}
			return ""
		})
		seen := map[string]bool{}
		running.Go(func() {
			for ; !stop.Load(); time.Sleep(time.Millisecond) {
				version, err := os.Readlink(filepath.Join(files, "..data"))
				if err != nil && len(seen) == 0 {
					continue // before the first write
				}
				first, firstErr := os.ReadFile(filepath.Join(files, version, "first"))
				last, lastErr := os.ReadFile(filepath.Join(files, version, "last"))
				now, _ := os.Readlink(filepath.Join(files, "..data"))
				switch whole := firstErr == nil && lastErr == nil; {
				case whole && string(first) == string(last):
					seen[string(first)] = true
				case whole || now == version:
					t.Errorf("%s has first=%q (%v) and last=%q (%v)", version, first, firstErr, last, lastErr)
					return
				}
			}
		})
		const kills = 10
		for range kills {
			p := quorum().start(t, "sync", "sync", prefix, files, "--bootstrap", d.bootstrap)
			p.Says(t, "Updated the files")
			time.Sleep(rand.N(50 * time.Millisecond))
			p.Kill()
		}
		halt()
		if len(seen) < kills/2 {
			t.Errorf("the reader saw only %d states", len(seen))
		}
		t.Logf("interop: a reader saw %d whole states of %d files across %d kills of quorum sync", len(seen), between+2, kills)
	}
}
