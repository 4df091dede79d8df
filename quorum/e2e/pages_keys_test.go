//go:build e2e && linux

package e2e

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// keysSetup starts a quorum, in a shell that goes on after a failed command, as a user's does.
// state prints all keys in another format than the pages use. kubectl stands in for the plugin.
const keysSetup = `mkdir -p mnt/backups/orders && mount --bind mnt /mnt
configure() {
  printf '%s\n' node.id=0 "log.dirs=$PWD/$1" "listeners=CLIENT://127.0.0.1:${2}2,CONTROLLER://127.0.0.1:${2}3" \
    "controller.quorum.bootstrap.servers=127.0.0.1:${2}3" >$1.properties
}
serve() {
  quorum run --config $1.properties 2>$1.log &
  until quorum list --bootstrap-server 127.0.0.1:${2}2 &>/dev/null; do sleep 0.1; done
}
state() { quorum list -o json | jq -c 'del(.offset, .timestamp)'; }
declare -A ports=([orders]=9092 [orders-before]=9192)
kubectl() { quorum "$2" "${@:4}" --bootstrap-server "127.0.0.1:${ports[$3]}"; }
export QUORUM_BOOTSTRAP_SERVER=127.0.0.1:9092
configure orders 909
quorum format --cluster-id orders --config orders.properties --standalone
serve orders 909
set +e +o pipefail
`

const (
	oddKeys = `keys=('' a a/b a/ //x ../x 'k=v, w' ' ' $'t\tab' $'new\nline' $'\xff' '.*' 'b\n' "\$'q'" é)
for key in "${keys[@]}"; do printf '\0\xfe\t%s\r\n' "$key" | quorum put "$P$key" --value-file -; done
quorum put ${P}empty ''; quorum put ${P}tabs $'\ta\t '; quorum put ${P}checkout on; quorum put ${P}checkout/percent 10
head -c 1500000 /dev/zero | tr '\0' x | quorum put ${P}large --value-file -
`
	oddMistakes = `for key in "${keys[@]}"; do quorum put "$P$key" wrong; quorum put "$P${key}2" new; done
for key in a/b $'\xff' empty tabs large; do quorum delete "$P$key"; done
`
	smallVolume = "mkdir orders && mount -t tmpfs -o size=32m tmpfs orders\n"
	oneKey      = "quorum put ${P}a good\n"
	fill        = `quorum put ${P}a wrong
for n in {1..40}; do head -c 900000 /dev/urandom | quorum put ${P}fill$n --value-file - --timeout 3s || break; done
`
	startClone = `configure clone 919
quorum restore /mnt/backups/orders --config clone.properties --to-time "$(cat good-time)" && serve clone 919
`
)

func TestPageRepairsRestoreEveryKey(t *testing.T) {
	need.Program(t, "jq")
	if !inNetlab(t) {
		return
	}

	standalone := standaloneRepair(t)[1:] // the first makes the mistake
	kubernetes := scriptsBelow(t, "backup.md", "Repair a prefix from the clone")
	for name, row := range map[string]struct {
		steps                  []string // only the last may write
		prefix, good, mistakes string
		setup                  string // runs before the quorum is formatted
		review                 string // runs before the last step
	}{
		"standalone": {steps: standalone, prefix: "app/", good: oddKeys, mistakes: oddMistakes},
		"Kubernetes": {steps: kubernetes, prefix: "flags/", good: oddKeys, mistakes: oddMistakes},
		"all keys deleted": {
			steps: kubernetes, prefix: "flags/", good: "quorum put flags/a 1\n", mistakes: "quorum delete flags/a\n",
		},
		"only new keys":       {steps: kubernetes, prefix: "flags/", mistakes: "quorum put flags/a=b 1\n"},
		"standalone and full": {steps: standalone, prefix: "app/", setup: smallVolume, good: oneKey, mistakes: fill},
		"Kubernetes and full": {steps: kubernetes, prefix: "flags/", setup: smallVolume, good: oneKey, mistakes: fill},
		"a key is left as it is": {
			steps: kubernetes, prefix: "flags/",
			good:     "quorum put flags/a ''; quorum put flags/keep2 'v '\n",
			mistakes: "quorum put flags/keep new; state >good; quorum put flags/a 2; quorum put flags/keep2 2\n",
			review:   regexp.MustCompile("LC_ALL=C sed [^`]*").FindString(readPage(t, "backup.md")) + "\n",
		},
		"files": {
			steps: scriptsBelow(t, "backup.md", "Repair files in one transaction"), prefix: "flags/",
			good:     "mkdir f; printf '\\0\\xff' >f/a; touch 'f/b c'; quorum apply f --prefix flags/\n",
			mistakes: "mv f/a f/new; quorum apply f --prefix flags/ --prune\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			term := openTerminal(t, "repair", t.TempDir())
			defer term.close(t)
			wantState := func(file, when string) {
				t.Helper()
				if got := term.paste(t, "state | diff "+file+" - | cut -c -200\n"); got != "" {
					t.Fatalf("%s, the keys differ from the %s ones:\n%s", when, file, got)
				}
			}
			term.paste(t, row.setup+keysSetup+"quorum put other 1\nP="+row.prefix+"\n"+row.good+`state >good
quorum backup run /mnt/backups/orders --interval 1s --bootstrap-controller 127.0.0.1:9093 2>backup.log &
until quorum restore /mnt/backups/orders --dry-run; do sleep 0.5; done
good=$(date --rfc-3339=ns)
`+row.mistakes+`state >wrong
until quorum restore /mnt/backups/orders --to-time "$good" --dry-run; do quorum put other 1; sleep 0.5; done
`)

			// The backup does not cover this time, and there is no clone. Files of an earlier repair are left.
			term.paste(t, "echo 2001-01-01T00:00:00Z >good-time; touch before.txt; echo other | tee delete.txt >repair.txt\n")
			term.paste(t, strings.Join(row.steps, ""))
			wantState("wrong", "after a failed export")

			last := len(row.steps) - 1
			term.paste(t, "echo \"$good\" >good-time\n"+startClone)
			if shown := term.paste(t, strings.Join(row.steps[:last], "")); !strings.Contains(shown, row.prefix+"a") {
				t.Errorf("the steps show no difference:\n%.1000s", shown)
			}
			wantState("wrong", "before the last step")
			term.paste(t, row.review+row.steps[last])
			wantState("good", "after the repair")
		})
	}
}

func TestPageRepairRefusesAnotherQuorumOnItsPort(t *testing.T) {
	if !inNetlab(t) {
		return
	}

	term := openTerminal(t, "repair", t.TempDir())
	term.paste(t, keysSetup+`quorum put app/a good
configure other 1909
quorum format --cluster-id other --config other.properties --standalone && serve other 1909
quorum backup run /mnt/backups/orders --interval 1s --bootstrap-controller 127.0.0.1:9093 2>backup.log &
until quorum restore /mnt/backups/orders --dry-run; do sleep 0.5; done
`)

	output := term.paste(t, strings.Join(standaloneRepair(t), ""))
	if !strings.Contains(output, "Another quorum") {
		t.Errorf("the steps do not name the cause:\n%s", output)
	}
	if got := term.paste(t, "quorum get app/a\n"); got != "good\n" {
		t.Errorf("the healthy key is %q, want good", got)
	}
}

func TestPageCounterWithANewline(t *testing.T) {
	need.Program(t, "jq")
	if !inNetlab(t) {
		return
	}

	term := openTerminal(t, "counter", t.TempDir())
	term.paste(t, keysSetup+"echo 7 | quorum put counter --value-file -\n")
	scripts := scriptsBelow(t, "table.md", "From the command line")
	term.paste(t, scripts[len(scripts)-1])
	if got := term.paste(t, "quorum get counter\n"); got != "8\n" {
		t.Errorf("the counter is %q, want 8", got)
	}
}

// standaloneRepair returns the steps without Kubernetes, up to the one that writes the repair.
func standaloneRepair(t *testing.T) []string {
	t.Helper()
	own := scriptsBelow(t, "standalone.md", "Go back in time")
	return slices.Concat(own[:len(own)-1], sharedRepair(t)) // the last reads the rehearsal's key
}

// sharedRepair returns the steps of backup.md to which standalone.md refers.
func sharedRepair(t *testing.T) []string {
	t.Helper()
	return scriptsBelow(t, "backup.md", "Repair a prefix from the clone")[1:]
}

// scriptsBelow returns the sh blocks between a heading of a page and the next one.
func scriptsBelow(t *testing.T, name, heading string) (scripts []string) {
	t.Helper()
	_, section, _ := strings.Cut(readPage(t, name), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, match := range fencedBlock.FindAllStringSubmatch(section, -1) {
		if match[1] == "sh" {
			scripts = append(scripts, match[2])
		}
	}
	if len(scripts) == 0 {
		t.Fatalf("%s has no commands below %q", name, heading)
	}
	return scripts
}

func readPage(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}
