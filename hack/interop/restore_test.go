//go:build interop

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// A goka View counts as recovered only when it gets the record just before the topic's end offset. A restore moves that
// end far ahead, and the last record may be a tombstone.
func TestGokaRecoversAfterARestore(t *testing.T) {
	goka := program{filepath.Join(t.TempDir(), "goka")}
	runIn(t, "goka", "go build -buildvcs=false -o '"+goka[0]+"'") // before the parallel tests, whose elections it would delay
	inTurn(t, asking)
	server := voter(t)
	cli := program{"env", "QUORUM_BOOTSTRAP_SERVER=" + server, quorumBinary}
	cli.output(t, "put", "kept", "on")
	cli.output(t, "put", "deleted", "on")
	cli.output(t, "delete", "deleted")
	goka.start(t, "goka", server, clusterMetadata.name, "kept").Says(t, "recovered kept=on")
	backup := t.TempDir()
	cli.output(t, "backup", "run", backup, "--once", "--bootstrap-controller", strings.Replace(server, ":9092", ":9093", 1))

	restored := soleVoter(t)
	quorum().output(t, "restore", backup, "--config", restored.config)
	restored.run(t, quorum())
	goka.start(t, "goka after the restore", restored.client(), clusterMetadata.name, "kept").Says(t, "recovered kept=on")
}

// Java and franz-go name the cluster that they expect, so a restored quorum first turns them away.
func TestRunningClientsFollowARestoreAndARecovery(t *testing.T) {
	inTurn(t, asking)
	m := soleVoter(t)
	quorum().output(t, "format", "--cluster-id", newUUID(), "--config", m.config, "--standalone")
	m.run(t, quorum())

	writers, readers := map[string]*process{}, map[string]*process{}
	for _, name := range []string{"Java", "franz-go"} {
		if p := clients(t)[name]; p != nil {
			writers[name] = p.start(t, name+" writer", m.client(), clusterMetadata.name, "write")
			readers[name] = p.start(t, name+" reader", m.client(), clusterMetadata.name, "read")
		}
	}
	awaitProgress := func(when string) {
		t.Helper()
		const wrote, read = "ok\n", "record "
		for pattern, processes := range map[string]map[string]*process{wrote: writers, read: readers} {
			for name, p := range processes {
				before := strings.Count(p.Text(), pattern)
				eventually(t, time.Minute, func() string {
					if strings.Count(p.Text(), pattern) < before+3 {
						return name + " to print " + strings.TrimSpace(pattern) + " " + when
					}
					return ""
				})
			}
		}
	}
	awaitProgress("at first")

	backup, restoredID := t.TempDir(), newUUID()
	quorum().output(t, "backup", "run", backup, "--once", "--bootstrap-controller", m.controller())
	m.process.Kill()
	if err := os.RemoveAll(m.dir); err != nil {
		t.Fatal(err)
	}
	quorum().output(t, "restore", backup, "--config", m.config, "--cluster-id", restoredID)
	m.run(t, quorum())
	awaitProgress("after the restore")

	addSecondVoter(t, m, restoredID).process.Kill()
	m.process.Kill()
	verdict := regexp.MustCompile(`--accept \S+`).FindString(quorum().output(t, "recover", m.dir))
	if verdict == "" {
		t.Fatal("quorum recover offers no verdict")
	}
	quorum().output(t, append([]string{"recover", m.dir}, strings.Fields(verdict)...)...)
	m.run(t, quorum())
	awaitProgress("after the recovery")
}

func addSecondVoter(t *testing.T, first *member, clusterID string) *member {
	t.Helper()
	m := soleVoter(t)
	joining := strings.NewReplacer("node.id=0", "node.id=1", "servers="+m.controller(), "servers="+first.controller())
	m.config = writeFile(t, "second.properties", joining.Replace(readFile(t, m.config)))

	quorum().output(t, "format", "--cluster-id", clusterID, "--config", m.config, "--no-initial-controllers")
	m.run(t, quorum())
	quorum().output(t, "voter", "add", "--node-id", "1", "--bootstrap-controller", first.controller())
	return m
}
