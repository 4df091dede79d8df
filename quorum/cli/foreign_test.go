//go:build unix

package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	archivedHistory = "CLU5TERidAAAAAAAAAAAAA.w1"
	archivedChain   = archivedHistory + "/20000101T000040Z-d6ee5ed9"
)

// userDisk is a directory with a user's files. In all arguments, @ stands for its path.
type userDisk struct {
	t    *testing.T
	root string
}

func (d userDisk) expand(text string) string { return strings.ReplaceAll(text, "@", d.root) }

func (d userDisk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// add creates entries: "NAME" is a file, "NAME/" a directory, "NAME -> TARGET" a link, and
// "NAME <- backups" a location with backups.
func (d userDisk) add(entries ...string) {
	d.t.Helper()
	for _, entry := range entries {
		name, what, _ := strings.Cut(d.expand(entry), " ")
		d.must(os.MkdirAll(filepath.Dir(name), 0o700))
		switch target, isLink := strings.CutPrefix(what, "-> "); {
		case isLink:
			d.must(os.Symlink(target, name))
		case what == "<- backups":
			d.must(os.CopyFS(name, os.DirFS(archive+"/plain")))
		case !strings.HasSuffix(name, "/"):
			d.must(os.WriteFile(name, []byte("the user's"), 0o600))
		}
	}
}

// entries describes each file, directory and link.
func (d userDisk) entries() map[string]string {
	d.t.Helper()
	found := map[string]string{}
	d.must(filepath.WalkDir(d.root, func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case e.Type().IsRegular():
			var content []byte
			content, err = os.ReadFile(name)
			found[name] = "file: " + string(content)
		default:
			found[name] = e.Type().String()
		}
		return err
	}))
	return found
}

func (d userDisk) wantKept(before map[string]string) {
	d.t.Helper()
	after := d.entries()
	for name, was := range before {
		if after[name] != was {
			d.t.Errorf("%s was deleted or overwritten", name)
		}
	}
}

func TestCommandsKeepTheFilesOfUsers(t *testing.T) {
	const (
		backUp  = "backup run --once --bootstrap-controller CONTROLLER "
		restore = "restore --config @/member.properties "
		format  = "format --config @/member.properties --cluster-id c --standalone"
		segment = "00000000000000000000.log"
	)
	for name, test := range map[string]struct {
		has     []string
		first   string // a command that runs before the entries are added
		line    string
		refusal []string // the paths that the error names; nil if the command succeeds
	}{
		"backup into its scratch directory":       {has: []string{"@/quorum-backup <- backups"}, line: backUp + "@/quorum-backup --scratch @"},
		"first backup into its scratch directory": {has: []string{"@/quorum-backup/"}, line: backUp + "@/quorum-backup --scratch @"},
		"backup below --scratch":                  {has: []string{"@/backups <- backups"}, line: backUp + "@/backups --scratch @"},
		"--scratch below the backup":              {has: []string{"@/backups <- backups"}, line: backUp + "@/backups --scratch @/backups/" + archivedChain},
		"backup with a linked scratch directory": {
			has: []string{"@/backups/", "@/mine/notes", "@/quorum-backup -> @/mine"}, line: backUp + "@/backups --scratch @",
		},
		"backup into the directory of its check": {
			has: []string{"@/quorum-backup/check <- backups"}, line: backUp + "@/quorum-backup/check --scratch @",
			refusal: []string{"@/quorum-backup/check ", "@/quorum-backup/check/" + archivedHistory},
		},
		"backup with a link for its observer": {
			has: []string{"@/backups/", "@/mine/" + segment, "@/quorum-backup/observer -> @/mine"}, line: backUp + "@/backups --scratch @",
			refusal: []string{"@/quorum-backup/observer"},
		},

		"verify inside its location": {has: []string{"@/backups <- backups", "@/backups/verify-notes/a"}, line: "backup verify @/backups --scratch @/backups"},
		"verify above its location":  {has: []string{"@/verify-me <- backups"}, line: "backup verify @/verify-me --scratch @"},

		"restore from its work directory": {
			has: []string{"@/data/restore.tmp <- backups"}, line: restore + "@/data/restore.tmp",
			refusal: []string{"@/data/restore.tmp ", "@/data/restore.tmp/" + archivedHistory},
		},
		"restore from its log directory": {
			has: []string{"@/data/restore.tmp/", "@/data/__cluster_metadata-0 <- backups"}, line: restore + "@/data/__cluster_metadata-0",
			refusal: []string{"@/data/__cluster_metadata-0/" + archivedHistory},
		},
		"restore from its data directory": {has: []string{"@/data/backups <- backups"}, line: restore + "@/data/backups", refusal: []string{"@/data ", "backups"}},
		"restore into its location":       {has: []string{"@/. <- backups"}, line: restore + "@"},
		"restore with a linked work directory": {
			has: []string{"@/mine/" + segment, "@/data/restore.tmp -> @/mine"}, line: restore + archive + "/plain", refusal: []string{"@/data/restore.tmp"},
		},
		"a repeated restore": {first: restore + archive + "/plain", has: []string{"@/data/restore.tmp/notes"}, line: restore + archive + "/plain"},

		"format beside other files": {has: []string{"@/data/notes", "@/data/__cluster_metadata-0/notes"}, line: format},
		"format with a link": {
			has: []string{"@/notes", "@/data/meta.properties.tmp -> @/notes"}, line: format, refusal: []string{"@/data/meta.properties.tmp"},
		},

		"a new CA beside another": {has: []string{"@/pki/ca.crt"}, line: "certificate @/pki --cluster-id c", refusal: []string{"@/pki ", "@/pki/ca.crt"}},
		"a new CA beside a link": {
			has: []string{"@/notes", "@/pki/access.properties -> @/notes"}, line: "certificate @/pki --cluster-id c", refusal: []string{"@/pki/access.properties"},
		},
		"certificate beside copies": {
			first: "certificate @/pki --cluster-id c", line: "certificate @/pki",
			has: []string{
				"@/pki/member-0.old/ca.crt", "@/pki/member-0.old/member.pem", "@/pki/member-0.tar",
				"@/pki/backup-2027/ca.key", "@/pki/backup-2027/access.properties", "@/pki/backup-2028/access.properties",
			},
		},

		"sync into a used directory": {has: []string{"@/out/key"}, line: "sync app/ @/out --once", refusal: []string{"@/out", `"key"`}},
		"sync beside a file and a link": {
			first: "sync app/ @/out --once", has: []string{"@/mine/notes", "@/out/notes", "@/out/link -> @/mine"}, line: "sync app/ @/out --once",
		},
		"sync around another sync": {first: "sync app/ @/out/inner --once", line: "sync app/ @/out --once", refusal: []string{"@/out", `"inner"`}},
	} {
		t.Run(name, func(t *testing.T) {
			withShell(t, memquorum.Options{Voters: 1}, func(s shell) {
				d := userDisk{t: s.t, root: s.t.TempDir()}
				run := func(line string) (int, string) {
					line = strings.ReplaceAll(d.expand(line), "CONTROLLER", s.q.Addresses(config.Controller)[0])
					env, _, stderr := s.env("", strings.Fields(line)...)
					env.FS = vfs.OS
					return Run(s.t.Context(), env), stderr.String()
				}
				member := "node.id=0\nlog.dirs=@/data\nlisteners=CONTROLLER://127.0.0.1:9093\ncontroller.quorum.bootstrap.servers=q-0:9093"
				d.must(os.WriteFile(d.expand("@/member.properties"), []byte(d.expand(member)), 0o600))
				s.want("", "put app/key value", 0, "")

				written := map[string]string{}
				if test.first != "" {
					if code, stderr := run(test.first); code != 0 {
						s.t.Fatal(stderr)
					}
					written = d.entries()
				}
				d.add(test.has...)
				before := d.entries()
				if test.refusal == nil {
					for name := range written {
						delete(before, name) // the command may update its own files
					}
				}

				code, stderr := run(test.line)
				d.wantKept(before)
				if refused := code != 0; refused != (test.refusal != nil) {
					s.t.Errorf("exit code %d: %s", code, stderr)
				}
				for _, path := range test.refusal {
					if !strings.Contains(stderr, d.expand(path)) {
						s.t.Errorf("the error does not name %s: %s", path, stderr)
					}
				}
				if location, ok := strings.CutPrefix(test.line, backUp); ok && code == 0 {
					if code, stderr := run("backup verify --all --scratch @/verified " + strings.Fields(location)[0]); code != 0 {
						s.t.Errorf("the new backup does not restore: %s", stderr)
					}
				}
			})
		})
	}
}

func TestBackupDeleteKeepsForeignFilesAndLinks(t *testing.T) {
	d := userDisk{t: t, root: t.TempDir()}
	chain := "@/disk/" + archivedChain
	d.add("@/mine/notes", chain+"/notes", chain+"/base/000000.copy", chain+"/link -> @/mine", chain+"/inner <- backups",
		"@/backups/"+archivedHistory+" -> @/disk/"+archivedHistory)
	before := d.entries()
	d.add("@/disk <- backups", chain+"/base/000007.tmp")

	mustRun(t, "backup", "delete", d.expand("@/backups"), "--history", archivedHistory, "--confirm")
	d.wantKept(before)
	for name := range d.entries() {
		if before[name] == "" {
			t.Errorf("%s is left", name)
		}
	}
}

func TestDevKeepsTheFilesOfUsers(t *testing.T) {
	d := userDisk{t: t, root: t.TempDir()}
	d.add("@/mine/notes", "@/tmp/", "@/kept/notes", "@/kept/0/notes")
	before := d.entries()
	t.Setenv("TMPDIR", d.expand("@/tmp"))
	dev := []string{"dev", "-o", "json", "--voters", "1", "--observers"}

	c := start(t, append(dev, "0")...)
	c.addresses(t)
	dirs, err := filepath.Glob(d.expand("@/tmp/*"))
	d.must(err)
	d.add(dirs[0] + "/link -> @/mine")
	c.stop(t)

	c = start(t, append(dev, "2", "--dir", d.expand("@/kept"))...)
	c.addresses(t)
	c.stop(t)
	d.must(os.Remove(d.expand("@/kept/1000.properties")))
	refused(t, d.expand("overwrite @/kept/1001.properties"), append(dev, "2", "--dir", d.expand("@/kept"))...)
	d.wantKept(before)
}
