package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/offline"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	code, stdout, stderr := on(t, vfs.OS, args...)
	if code != 0 {
		t.Fatalf("quorum %s: code %d: %s", strings.Join(args, " "), code, stderr)
	}
	return stdout
}

// verdictOf returns what quorum recover would do with a directory.
func verdictOf(t *testing.T, dir string) (v offline.Verdict) {
	t.Helper()
	if err := json.Unmarshal([]byte(mustRun(t, "recover", dir, "-o", "json")), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// stopped creates a stopped quorum of three voters with some records. It also returns the directory of
// its last leader.
func stopped(t *testing.T, records int) (dir, leader string) {
	t.Helper()
	dir = t.TempDir()
	dev := start(t, "dev", "-o", "json", "--dir", dir, "--observers", "0")
	a := dev.addresses(t)
	appendAndRead(t, a.Client, 0, records)
	q := awaitEqualLogs(t, a, 3)
	dev.stop(t)
	return dir, filepath.Join(dir, fmt.Sprint(q.LeaderID))
}

// awaitEqualLogs waits until the logs of that many members end at the same offset.
func awaitEqualLogs(t *testing.T, a devAddresses, members int) *client.Quorum {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		q, err := (&client.Client{Dial: memnet.For(t).Dial}).DescribeQuorum(t.Context(), a.Controller)
		if err == nil {
			all := slices.Concat(q.Voters, q.Observers)
			if len(all) == members && !slices.ContainsFunc(all, func(r client.Replica) bool { return r.LogEndOffset != all[0].LogEndOffset }) {
				return q
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("not every member has the records: %+v, %v", q, err)
		}
	}
}

// TestRecoverAfterTheMajorityIsLost runs the commands of docs/backup.md. Two of three disks are lost,
// the remaining member continues as the sole voter, and two new members are added as voters.
func TestRecoverAfterTheMajorityIsLost(t *testing.T) {
	dir, left := stopped(t, 50)
	meta, err := storage.ReadMeta(vfs.OS, left)
	if err != nil {
		t.Fatal(err)
	}
	for id := range 3 {
		if lost := filepath.Join(dir, fmt.Sprint(id)); lost != left {
			if err := os.RemoveAll(lost); err != nil {
				t.Fatal(err)
			}
		}
	}

	before := contents(t, left)
	v := verdictOf(t, left)
	if len(v.Lost) != 2 || v.AtLeast != 0 || v.Recovered || v.Kept.End < 50 {
		t.Errorf("verdict %+v", v)
	}
	if text := mustRun(t, "recover", left); !strings.HasSuffix(text, "\n  quorum recover "+left+" --accept "+v.ID+"\n") {
		t.Errorf("the verdict does not end with the command that accepts it: %s", text)
	}
	if code, _, stderr := on(t, vfs.OS, "recover", left, "--accept", v.ID+"0"); code != 1 || !strings.Contains(stderr, "the verdict is "+v.ID+" now") {
		t.Errorf("another verdict was accepted: code %d, %s", code, stderr)
	}
	if !maps.Equal(before, contents(t, left)) {
		t.Error("the directory changed before the verdict was accepted")
	}

	for range 2 { // repeating it is not an error, because the first result may be lost
		mustRun(t, "recover", left, "--accept", v.ID)
	}
	if code, _, stderr := on(t, vfs.OS, "recover", left); code != 1 || !strings.Contains(stderr, "is the only voter already: start it") {
		t.Errorf("a verdict on a recovered directory: code %d, %s", code, stderr)
	}
	mustRun(t, "verify", left)

	for id := range 3 {
		if filepath.Join(dir, fmt.Sprint(id)) != left {
			mustRun(t, "format", "--no-initial-controllers", "-t", meta.ClusterID, "-c", filepath.Join(dir, fmt.Sprintf("%d.properties", id)))
		}
	}
	dev := start(t, "dev", "-o", "json", "--dir", dir, "--observers", "0")
	a := dev.addresses(t)
	for id := range 3 {
		mustRun(t, "voter", "add", "--node-id", fmt.Sprint(id), "--bootstrap-controller", strings.Join(a.Controller, ","))
	}
	appendAndRead(t, a.Client, 50, 50)
	q, err := new(client.Client).DescribeQuorum(t.Context(), a.Controller)
	if err != nil || len(q.Voters) != 3 || q.LeaderEpoch <= storage.EpochStep {
		t.Errorf("the quorum is %+v, %v", q, err)
	}
	dev.stop(t)
}

// Each refusal gives the reason and the remedy, and changes nothing.
func TestRecoverRefusals(t *testing.T) {
	dir, leader := stopped(t, 5)
	other, _ := stopped(t, 1)
	all := []string{filepath.Join(dir, "0"), filepath.Join(dir, "1"), filepath.Join(dir, "2")}
	copied, damaged := filepath.Join(t.TempDir(), "copy"), filepath.Join(t.TempDir(), "damaged")
	for _, name := range []string{copied, damaged} {
		if err := os.CopyFS(name, os.DirFS(all[0])); err != nil {
			t.Fatal(err)
		}
	}
	segment := filepath.Join(damaged, "__cluster_metadata-0", "00000000000000000000.log")
	raw, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	raw[100]++
	if err := os.WriteFile(segment, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	accepted := verdictOf(t, leader).ID
	held, err := vfs.OS.Lock(filepath.Join(leader, ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	for _, test := range []struct {
		says string
		args []string
	}{
		{"2 of the 3 voters have their disks, a majority", all[:2]},
		{"expected directories of one quorum", []string{all[0], filepath.Join(other, "1")}},
		{"are the same directory or a copy of it", []string{all[0], copied}},
		{"a process runs on this directory: stop it first", []string{leader, "--accept", accepted}},
		{"recover from that", []string{damaged}},
		{"it is not a member's directory", []string{dir}},
		{"no such file or directory", []string{dir + "/none"}},
	} {
		code, stdout, stderr := on(t, vfs.OS, append([]string{"recover"}, test.args...)...)
		if code != 1 || stdout != "" || !strings.Contains(stderr, test.says) || strings.Count(stderr, "\n") != 1 {
			t.Errorf("recover %v: code %d, %s%s", test.args, code, stdout, stderr)
		}
	}
	if !strings.Contains(mustRun(t, "recover", leader), "a process runs on") {
		t.Error("the verdict does not say that a process runs on the directory")
	}
}

// hide moves a member out of the directory of quorum dev, and returns a function that moves it back.
func hide(t *testing.T, dir, id string) (back func()) {
	t.Helper()
	file := filepath.Join(dir, id+".properties")
	move := func(from, to string) {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	move(file, file+".away")
	return func() { move(file+".away", file) }
}

// A majority of the old voters was only unreachable, continued to commit, and now returns. The
// recovered member must lose neither its committed records nor its leadership to them.
func TestLostVotersComeBackAfterARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, left := stopped(t, 10)
		id := filepath.Base(left)
		back := hide(t, dir, id)
		dev := start(t, "dev", "-o", "json", "--dir", dir, "--observers", "0", "--voters", "2")
		appendAndRead(t, dev.addresses(t).Client, 10, 3)
		dev.stop(t)
		back()

		v := verdictOf(t, left)
		mustRun(t, "recover", left, "--accept", v.ID)
		var others []func()
		for n := range 3 {
			if fmt.Sprint(n) != id {
				others = append(others, hide(t, dir, fmt.Sprint(n)))
			}
		}
		dev = start(t, "dev", "-o", "json", "--dir", dir, "--observers", "0", "--voters", "1")
		appendAndRead(t, dev.addresses(t).Client, 10, 20)
		dev.stop(t)
		for _, back := range others {
			back()
		}

		dev = start(t, "dev", "-o", "json", "--dir", dir, "--observers", "0")
		controllers, asker := dev.addresses(t).Controller, &client.Client{Dial: memnet.For(t).Dial, Timeout: time.Second}
		epochs := map[int32]bool{} // the epochs that the recovered member led
		// For two seconds the others have a leader, which announces itself to the recovered member again and again.
		for beside, deadline := 0, time.Now().Add(time.Minute); beside < 20; time.Sleep(100 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("the recovered member led in epochs %v, and %d times while another member led", epochs, beside)
			}
			q, err := asker.DescribeQuorum(t.Context(), []string{controllers[v.Kept.NodeID]})
			if err != nil || q.LeaderID != v.Kept.NodeID {
				continue
			}
			epochs[q.LeaderEpoch] = true
			if q, err := asker.DescribeQuorum(t.Context(), []string{controllers[(v.Kept.NodeID+1)%3]}); err == nil && q.LeaderID != v.Kept.NodeID {
				beside++
			}
		}
		if len(epochs) != 1 {
			t.Errorf("the recovered member led in epochs %v, want one", epochs)
		}
		dev.stop(t)
		log := mustRun(t, "dump", "--records", left)
		for n := range 30 {
			if !strings.Contains(log, fmt.Sprintf("key-%d", n)) {
				t.Errorf("key-%d is gone", n)
			}
		}
	})
}

// Only an observer's disk is left. It becomes a voter under a node id that clients and members know.
func TestRecoverFromAnObserver(t *testing.T) {
	dir := t.TempDir()
	dev := start(t, "dev", "-o", "json", "--dir", dir, "--voters", "1")
	a := dev.addresses(t)
	appendAndRead(t, a.Client, 0, 10)
	awaitEqualLogs(t, a, 2)
	dev.stop(t)
	if err := os.RemoveAll(filepath.Join(dir, "0")); err != nil {
		t.Fatal(err)
	}
	observer := filepath.Join(dir, "1000")
	text := mustRun(t, "recover", observer, "--node-id", "0")
	_, command, _ := strings.Cut(text, "\n  quorum ")
	mustRun(t, strings.Fields(command)...)

	file, err := os.ReadFile(observer + ".properties")
	if err != nil {
		t.Fatal(err)
	}
	voter := strings.Replace(string(file), "node.id=1000", "node.id=0", 1)
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "0.properties"), []byte(voter), 0o600), os.Remove(observer+".properties")); err != nil {
		t.Fatal(err)
	}
	dev = start(t, "dev", "-o", "json", "--dir", dir, "--voters", "1", "--observers", "0")
	appendAndRead(t, dev.addresses(t).Client, 10, 10)
	dev.stop(t)
}
