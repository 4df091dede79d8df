//go:build interop

package interop

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

var consulProgram = flag.String("consul", "", "run the tests TestConsul…, with this binary of Consul")

const servePage = "keys-over-http.md"

// commandsBelow returns the sh blocks from a heading of the page up to the next heading of the second level.
// Each has the text block that follows it, if there is one.
func commandsBelow(t *testing.T, title string) (commands, outputs []string) {
	t.Helper()
	_, section, _ := strings.Cut(readFile(t, "../../docs/"+servePage), "# "+title+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:\n```text\n(.*?)```)?").FindAllStringSubmatch(section, -1) {
		commands = append(commands, block[1])
		outputs = append(outputs, block[2])
	}
	if len(commands) == 0 {
		t.Fatalf("docs/%s has no commands below %q", servePage, title)
	}
	return commands, outputs
}

// terminal runs commands as a reader would who has pasted the export lines of `quorum dev`.
// The sidecar gets a loopback address of its own, so that the tests need no fixed port.
type terminal struct {
	t       *testing.T
	bash    program
	host    string // of the sidecar
	printed string // by quorum dev
}

func newTerminal(t *testing.T, devFlags ...string) terminal {
	t.Helper()
	need.Program(t, "curl")
	need.Program(t, "jq")
	env := program{"env", "-C", t.TempDir(), "no_proxy=*", "PATH=" + filepath.Dir(quorumBinary) + ":" + os.Getenv("PATH")}

	dev := env.start(t, "dev", append([]string{"quorum", "dev"}, devFlags...)...)
	dev.Says(t, "Ctrl-C ends it")
	for _, export := range regexp.MustCompile(`export (\S+)`).FindAllStringSubmatch(dev.Text(), -1) {
		env = append(env, export[1])
	}
	return terminal{t: t, bash: append(env, "bash", "-eo", "pipefail", "-c"), host: newAddress(), printed: dev.Text()}
}

func (term terminal) address() string { return term.host + ":8500" }

func (term terminal) run(commands string) string {
	term.t.Helper()
	return term.bash.output(term.t, strings.ReplaceAll(commands, "127.0.0.1", term.host))
}

// serve runs commands whose last one starts the sidecar in the background.
func (term terminal) serve(commands string) *process {
	term.t.Helper()
	background := regexp.MustCompile(`(quorum serve .*) &\n$`)
	if !background.MatchString(commands) {
		term.t.Fatalf("these commands do not end with quorum serve in the background:\n%s", commands)
	}
	sidecar := term.bash.start(term.t, "serve", background.ReplaceAllString(commands, "exec $1 --listen "+term.address()))
	sidecar.Says(term.t, "Serving the keys")
	return sidecar
}

// confinedSidecar follows the page to a sidecar with TLS, whose user has only the prefix shop/.
func confinedSidecar(t *testing.T) terminal {
	t.Helper()
	term := newTerminal(t, "--tls", "--dir", "./data")
	commands, _ := commandsBelow(t, "Test the user's rights on your machine")
	term.serve(commands[0])
	return term
}

func TestCommandsOfKeysOverHTTP(t *testing.T) {
	inTurn(t, asking)
	term := newTerminal(t)
	commands, outputs := commandsBelow(t, "Try it")
	term.serve(commands[0])

	index := regexp.MustCompile(`Index":[1-9]\d*`) // it depends on the cluster ID
	for i := 1; i < len(commands); i++ {
		got := term.run(commands[i])
		if index.ReplaceAllString(got, "") != index.ReplaceAllString(outputs[i], "") {
			t.Errorf("%sprints\n%sbut the page shows\n%s", commands[i], got, outputs[i])
		}
	}
}

func TestTheCommandsForHTTPThatDevPrints(t *testing.T) {
	inTurn(t, asking)
	term := newTerminal(t, "--tls")
	printed := func(pattern string) string { return regexp.MustCompile(pattern + ".*\n").FindString(term.printed) }

	term.run(printed("quorum put "))
	term.serve(printed("quorum serve "))
	if got := term.run(printed("curl --")); got != "on" {
		t.Errorf("curl prints %q, want on. These are the commands:\n%s", got, term.printed)
	}
}

func TestAConfinedConsumerIsSentToServe(t *testing.T) {
	inTurn(t, asking)
	term := confinedSidecar(t)
	term.run("quorum put shop/banner Welcome")

	term.bash.fails(t, "`quorum serve`", "quorum read --command-config data/access/user-shop/client.properties")
	if got := term.run("curl -s '127.0.0.1:8500/v1/kv/shop/banner?raw'"); got != "Welcome" {
		t.Errorf("the same user gets %q over HTTP, want Welcome", got)
	}
}

// Each example runs twice, so that it counts from an absent key and from one that exists.
func TestProgramsOfKeysOverHTTP(t *testing.T) {
	inTurn(t, asking)
	term := confinedSidecar(t)

	for _, test := range []struct {
		language, file, needs string
		run                   program
	}{
		{language: "python", file: "shop.py", needs: "CLIENTS_PYTHON", run: program{os.Getenv("CLIENTS_PYTHON")}},
		{language: "js", file: "shop.js", needs: "NODE_PATH", run: program{"node"}},
		{language: "java", file: "Shop.java", needs: "KAFKA_LIB", run: program{"java", "-XX:TieredStopAtLevel=1"}},
	} {
		t.Run(test.language, func(t *testing.T) {
			if os.Getenv(test.needs) == "" {
				need.Missing(t, "the client is not here: make interop says why")
			}
			term.t = t
			term.run("curl -fs -X DELETE '127.0.0.1:8500/v1/kv/shop/?recurse'")
			source := writeFile(t, test.file, strings.ReplaceAll(recipe(t, servePage, test.language), "127.0.0.1", term.host))

			for range 2 {
				example := append(program{"env", "no_proxy=*"}, test.run...).start(t, test.language, source)
				example.Says(t, "shop/banner Welcome")
				term.run("quorum put shop/banner Closed")
				example.Says(t, "shop/banner Closed")
				example.Kill()
			}
			if got := strings.TrimSpace(term.run("quorum get shop/visits")); got != "2" {
				t.Errorf("two runs have counted to %s", got)
			}
		})
	}
}

func TestGoClientOfConsul(t *testing.T) {
	consulAPI := program{filepath.Join(t.TempDir(), "consulapi")}
	runIn(t, "consulapi", "go build -buildvcs=false -o '"+consulAPI[0]+"'") // before the parallel tests, whose elections it would delay
	inTurn(t, asking)

	const want = `has a leader: true
absent: true
get: "\x00\xff"
cas: true
cas: false
delete with an old index: false
transaction: true, 2 results, 0 errors
transaction: false, 0 results, 1 errors
watched: shop/db/host=db-2
watched: shop/db/port=5432
keys: [shop/banner shop/db/]
keys after the deletion: [shop/banner]
foreign key: 403
lock: 501
`
	if got := consulAPI.output(t, confinedSidecar(t).address()); got != want {
		t.Errorf("the client prints\n%swant\n%s", got, want)
	}
}

func weeklyWithConsul(t *testing.T) {
	t.Helper()
	if *consulProgram == "" {
		t.Skip("make interop-consul runs this test")
	}
	inTurn(t, asking)
}

// Traefik lists "traefik" for the prefix "traefik/", and must notice deletions, also those during a restart of the sidecar.
func TestConsulProviderOfTraefik(t *testing.T) {
	weeklyWithConsul(t)
	if os.Getenv("TRAEFIK") == "" {
		need.Missing(t, "no Traefik: make interop installs it")
	}
	term, web := newTerminal(t, "--tls"), newAddress()+":8000"
	add := func(name string) {
		term.run(fmt.Sprintf("printf '%[1]s/rule\tPath(`/%[2]s`)\n%[1]s/service\tping@internal\n' | quorum append", "traefik/http/routers/"+name, name))
	}
	remove := func(name string) { term.run("quorum delete --prefix traefik/http/routers/" + name + "/") }
	responds := func(name, want string) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			got, _, _ := program{"curl", "-s", "--noproxy", "*", "-o", os.DevNull, "-w", "%{http_code}"}.run(t, web+"/"+name)
			if got != want {
				return fmt.Sprintf("the status %s for /%s: Traefik responds %s", want, name, got)
			}
			return ""
		})
	}

	add("first")
	sidecar := term.serve("quorum serve traefik/ &\n")
	program{os.Getenv("TRAEFIK"), "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false"}.start(t, "traefik",
		"--entrypoints.web.address="+web, "--ping.manualrouting", "--providers.providersThrottleDuration=10ms",
		"--providers.consul.endpoints="+term.address())
	responds("first", "200")

	add("second")
	add("third")
	responds("third", "200")
	remove("first")
	responds("first", "404")

	sidecar.Kill()
	remove("second")
	term.serve("quorum serve traefik/ &\n")
	responds("second", "404")
	responds("third", "200")
}

// After the page's command, Consul's own export gives the same text for both stores.
func TestConsulKeysAreMoved(t *testing.T) {
	weeklyWithConsul(t)
	term, host := newTerminal(t, "--tls"), newAddress()
	program{*consulProgram}.start(t, "consul", "agent", "-dev", "-bind", host, "-client", host, "-hcl", "disable_update_check = true")
	consul := fmt.Sprintf("consul() { '%s' \"$@\"; }; export CONSUL_HTTP_ADDR=%s:8500\n", *consulProgram, host)

	term.run(consul + `until consul kv put shop/banner Welcome; do sleep 1; done
		consul kv put shop/db/
		printf '\x00\xff\n' | consul kv put 'shop/db/bytes ä' -`)
	commands, _ := commandsBelow(t, "Move keys from Consul")
	term.run(consul + commands[0])

	term.serve("quorum serve shop/ &\n")
	want := term.run(consul + "consul kv export shop/")
	got := term.run(consul + "consul kv export -http-addr 127.0.0.1:8500 shop/")
	if got != want || strings.Count(want, `"key"`) != 3 {
		t.Errorf("the sidecar has\n%swant Consul's three keys\n%s", got, want)
	}
}
