//go:build interop

package interop

import (
	"path/filepath"
	"strings"
	"testing"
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
