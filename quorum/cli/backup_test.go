package cli

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const archive = "internal/backup/testdata/format-1"

// memberFile writes the properties of a member with an empty directory.
func memberFile(t *testing.T, lines ...string) (file, dir string) {
	file, dir = filepath.Join(t.TempDir(), "quorum.properties"), filepath.Join(t.TempDir(), "data")
	lines = append(lines, "node.id=0", "log.dirs="+dir, "listeners=CONTROLLER://127.0.0.1:9093", "controller.quorum.bootstrap.servers=q-0:9093")
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return file, dir
}

func TestListVerifyAndRestoreAnArchive(t *testing.T) {
	var listing struct {
		Histories []backup.History
		Latest    listedPoint
	}
	if err := json.Unmarshal([]byte(mustRun(t, "backup", "list", archive+"/plain", "-o", "json")), &listing); err != nil {
		t.Fatal(err)
	}
	chain := listing.Histories[0].Chains[0]
	if text := mustRun(t, "backup", "list", archive+"/plain"); !strings.Contains(text, chain.Name+"  "+backup.FormatTime(chain.From)) {
		t.Errorf("the table lacks the chain:\n%s", text)
	}
	if text := mustRun(t, "backup", "list", archive+"/encrypted"); !strings.Contains(text, "latest point: ") {
		t.Errorf("without the key:\n%s", text)
	}
	scratch := t.TempDir()
	mustRun(t, "backup", "verify", archive+"/plain", "--all", "--scratch", scratch)
	if code, stdout, _ := on(t, vfs.OS, "backup", "verify", archive+"/encrypted", "--scratch", scratch); code != 1 || !strings.Contains(stdout, "no key was given") {
		t.Errorf("verify without the key: code %d, %s", code, stdout)
	}
	if left, _ := os.ReadDir(scratch); len(left) > 0 {
		t.Errorf("verify left %v behind", left)
	}

	file, dir := memberFile(t)
	mustRun(t, "restore", archive+"/plain", "-c", file, "--dry-run")
	if _, err := os.Stat(dir); err == nil {
		t.Error("a dry run created the directory")
	}
	var first, second backup.Result
	for _, result := range []*backup.Result{&first, &second} {
		if err := json.Unmarshal([]byte(mustRun(t, "restore", archive+"/plain", "-c", file, "--to-time", listing.Latest.Time, "-o", "json")), result); err != nil {
			t.Fatal(err)
		}
	}
	if first.Offset != listing.Latest.Offset || first.Existed || !second.Existed || second.ClusterID != first.ClusterID {
		t.Errorf("restored %+v, and again %+v; the listing has %+v", first, second, listing.Latest)
	}
	if text := mustRun(t, "restore", archive+"/plain", "-c", file, "--to-time", listing.Latest.Time); !strings.Contains(text, "Nothing was changed") {
		t.Errorf("a repeated restore printed:\n%s", text)
	}
	mustRun(t, "verify", dir)
}

func TestRunAndFormatNameAnUnfinishedRestore(t *testing.T) {
	file, dir := memberFile(t)
	if err := os.MkdirAll(filepath.Join(dir, "restore.tmp"), 0o700); err != nil {
		t.Fatal(err)
	}
	refused(t, "NOT_FORMATTED: "+dir+" holds an unfinished restore", "run", "-c", file)
	refused(t, "unfinished restore", "format", "--cluster-id", "new", "--standalone", "--config", file)
}

func TestBackupTakesItsAddressFromTheEnvironment(t *testing.T) {
	t.Setenv(program.EnvController, "no-port")
	refused(t, `--bootstrap-controller "no-port"`, "backup", "run", t.TempDir(), "--once")
}

func TestRestoreStartsEmptyOnlyFromAnEmptyLocation(t *testing.T) {
	file, dir := memberFile(t)
	foreign := t.TempDir()
	if err := os.WriteFile(filepath.Join(foreign, "notes.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for location, want := range map[string]string{
		filepath.Join(foreign, "missing"): "does not exist", foreign: "notes.txt", archive + "/encrypted": "no key",
	} {
		if code, _, stderr := on(t, vfs.OS, "restore", location, "-c", file, "--if-empty", "start"); code != 1 || !strings.Contains(stderr, want) {
			t.Errorf("%s: code %d, %s", location, code, stderr)
		}
	}
	if _, err := storage.ReadMeta(vfs.OS, dir); err == nil {
		t.Fatal("the directory was formatted")
	}
	file, dir = memberFile(t)
	empty := t.TempDir()
	if code, _, stderr := on(t, vfs.OS, "restore", empty, "-c", file); code != 1 || !strings.Contains(stderr, "is empty") {
		t.Errorf("code %d, %s", code, stderr)
	}
	for range 2 {
		mustRun(t, "restore", empty, "-c", file, "--if-empty", "start")
	}
	mustRun(t, "verify", dir)
}

func TestBackupCommandsRefuseBadInput(t *testing.T) {
	file, _ := memberFile(t)
	observer, _ := memberFile(t, "observer.only=true")
	run := []string{"backup", "run", t.TempDir(), "--scratch", t.TempDir(), "--bootstrap-controller", "q-0:9093"}
	restore := []string{"restore", archive + "/plain", "-c", file}
	for want, args := range map[string][]string{
		"expected one URL":            {"backup", "list"},
		"expected a path":             {"backup", "list", "gs://bucket"},
		"--config is missing":         {"restore", archive},
		"expected 1s to 1m":           append(run, "--interval", "1h"),
		"expected only letters":       append(run, "--writer", "../x"),
		"such as 30d":                 append(run, "--retention", "2 weeks"),
		"expected auto, path or":      {"backup", "list", "s3://bucket", "--endpoint", "http://127.0.0.1:1", "--addressing", "dns"},
		"s3://REDACTED@bucket: the":   {"restore", "s3://id:secret@bucket", "--dry-run"},
		"--history is missing":        {"backup", "delete", archive},
		"--backup-url), whose":        append(restore, "--backup-url", filepath.Join(t.TempDir(), "missing")),
		"--key-file is empty":         append(run, "--key-file", ""),
		"is not a key":                append(run, "--key-file", file),
		"expected a time with a zone": append(restore, "--to-time", "2026-12-26T10:00:00"),
		`--to-time ""`:                append(restore, "--to-time", ""),
		"expected at least 1":         append(restore, "--to-offset", "0"),
		"use only one of":             append(restore, "--to-offset", "5", "--to-time", "2026-12-26T10:00:00Z"),
		"cannot be combined":          append(restore, "--if-empty", "start", "--history", "h"),
		"observer.only":               append(restore, "-c", observer),
		"nearest covered: 2000-01-01": append(restore, "--to-time", "2026-12-26 11:00:00+01:00"),
	} {
		if code, _, stderr := on(t, vfs.OS, args...); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%v: code %d, %s; want %q", args, code, stderr, want)
		}
	}
}

func TestAnUnwritableScratchDirectoryNamesTheFlag(t *testing.T) {
	scratch := filepath.ToSlash(t.TempDir())
	for _, failure := range []error{syscall.EACCES, syscall.EROFS} {
		disk := vfs.WithFaults(vfs.OS, func(c vfs.Call) error {
			if strings.HasPrefix(c.Path, scratch) || strings.Contains(c.Path, "/quorum/") && strings.Contains(c.Path, "probe-") {
				return &fs.PathError{Op: "mkdir", Path: c.Path, Err: failure}
			}
			return nil
		})
		for _, args := range [][]string{
			{"backup", "run", t.TempDir(), "--once", "--bootstrap-controller", "q-0:9093", "--scratch", scratch},
			{"backup", "verify", archive + "/plain"},
		} {
			if code, _, stderr := on(t, disk, args...); code != 1 || !strings.Contains(stderr, "--scratch DIR") {
				t.Errorf("%v with %v: code %d, %s", args, failure, code, stderr)
			}
		}
		if code, _, stderr := on(t, disk, "backup", "verify", archive+"/plain", "--scratch", t.TempDir()); code != 0 {
			t.Errorf("with another directory: code %d, %s", code, stderr)
		}
	}
}

func TestRetentionTakesDays(t *testing.T) {
	for text, want := range map[string]time.Duration{"30d": 30 * day, "1d12h": 36 * time.Hour, "0.5d": 12 * time.Hour, "336h": 14 * day, "0": 0} {
		var got days
		if err := got.Set(text); err != nil || time.Duration(got) != want {
			t.Errorf("%s: %v, %v", text, time.Duration(got), err)
		}
	}
	for _, text := range []string{"", "d", "30", "-1d", "NaNd", "1e9d", "30days"} {
		if err := new(days).Set(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestDeleteNeedsAConfirmation(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(archive+"/encrypted")); err != nil {
		t.Fatal(err)
	}
	histories, _ := os.ReadDir(dir)
	args := []string{"backup", "delete", dir, "--history", histories[0].Name() + "/"}
	if text := mustRun(t, args...); !strings.Contains(text, "20000101T000048Z-c0beb6bd") || !strings.Contains(text, "add --confirm") {
		t.Errorf("printed:\n%s", text)
	}
	if text := mustRun(t, "backup", "list", dir); strings.Contains(text, "no latest point") {
		t.Errorf("without --confirm:\n%s", text)
	}
	mustRun(t, append(args, "--confirm")...)
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}
