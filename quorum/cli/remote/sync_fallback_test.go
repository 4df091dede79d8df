package remote

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func fallback(t *testing.T, files ...string) string { return "--fallback=" + directory(t, files...) }

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// clientProperties returns a file with a password, and with the CA of a quorum.
func clientProperties(t *testing.T, q *memquorum.Quorum, password string) string {
	t.Helper()
	return userFile(t, q, identity.ClientFile, identity.UserFiles{Name: memquorum.User, Password: password})
}

// adminPropertiesOfAnotherCA returns a file that trusts a quorum, with a certificate that the quorum rejects.
func adminPropertiesOfAnotherCA(t *testing.T, q *memquorum.Quorum) string {
	t.Helper()
	other, err := identity.NewAuthority("other", time.Now())
	noError(t, err)
	own, err := other.Sign(identity.Name{Cluster: "other", Kind: identity.User, User: memquorum.User}, nil, time.Now())
	noError(t, err)
	return userFile(t, q, identity.AdminFile, identity.UserFiles{Name: memquorum.User, Own: own})
}

func userFile(t *testing.T, q *memquorum.Quorum, file string, files identity.UserFiles) string {
	t.Helper()
	m := q.Members[0]
	ca, err := vfs.ReadFile(m.Disk, filepath.Join(filepath.Dir(m.AccessFile), identity.AuthorityFile))
	files.Authorities = ca
	name := filepath.Join(t.TempDir(), file)
	noError(t, err, os.WriteFile(name, files.Render()[file], 0o600))
	return name
}

func TestTheFallbackLastsUntilTheKeysAreLoaded(t *testing.T) {
	for _, value := range []string{"newer", "git"} { // usually the keys equal the fallback
		synctest.Test(t, func(t *testing.T) {
			q := memquorum.Start(t, memquorum.Options{Voters: 1})
			printed(t, q, "", "put", "f/a", value)
			q.Members[0].Kill()
			var reloads atomic.Int32
			url, _ := serveReloads(t, q, func() bool { return reloads.Add(1) > 0 })

			s := startSidecar(t, q, t.TempDir(), fallback(t, "a=git", ".gitignore="), "--require=a", url)
			time.Sleep(9 * time.Second)
			s.serves("/readyz", 503, "not been written")
			time.Sleep(3 * time.Second)
			for range 2 { // also after its own restart
				s.serves("/readyz", 200, "using the fallback")
				s.serves("/metrics", 200, "\nquorum_sync_fallback 1\n")
				s.keeps("a=git")
				s.logged("Using the fallback", 1)
				s = startSidecar(t, q, s.dir, fallback(t, "a=edited"), url)
			}
			if got := reloads.Load(); got != 1 {
				t.Errorf("%d reloads for the fallback, want 1", got)
			}

			q.Members[0].Start()
			s.keeps("a=" + value)
			s.serves("/readyz", 200, "last contact")
			s.serves("/metrics", 200, "\nquorum_sync_fallback 0\n")
			wantWait(t, q, directory(t, "a="+value), "ips.1:8081", 0, "in use at 1 sidecar")
			s.logged("Replaced the fallback", 1)
		})
	}
}

func TestWaitDoesNotCountTheFallbackOfAMistypedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1})
		s := startSidecar(t, q, t.TempDir(), fallback(t, "a=1"), "--bootstrap=mistyped:9092")
		s.keeps("a=1")
		wantWait(t, q, directory(t, "a=1"), "ips.1:8081", 1, "it uses the files of --fallback", "mistyped")
	})
}

func TestTheFallbackCoversMembersThatServeNothing(t *testing.T) {
	for name, start := range map[string]func(*memquorum.Quorum){
		"without a leader or a copy": func(q *memquorum.Quorum) { q.Members[0].Start() },
		"silent": func(q *memquorum.Quorum) {
			for _, m := range q.Members {
				m.Start()
				q.Net.Cut(netip.MustParseAddr("127.0.0.1"), m.IP, false)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := memquorum.New(t, memquorum.Options{Voters: 3})
				start(q)
				s := startSidecar(t, q, t.TempDir(), fallback(t, ".env=1"), "--require=.env")
				time.Sleep(15 * time.Second)
				s.serves("/readyz", 200, "using the fallback")
			})
		})
	}
}

func TestAnEmptyQuorumDoesNotDeleteTheFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.New(t, memquorum.Options{Voters: 1})
		s := startSidecar(t, q, t.TempDir(), fallback(t, "a=git"))
		s.keeps("a=git")
		q.Members[0].Start()
		s.keeps("a=git")
		s.serves("/readyz", 503, "the files are from --fallback, and the quorum has no keys")
		printed(t, q, "", "put", "f/b", "1")
		s.awaits("b=1")
	})
}

func TestTheFallbackNeverReplacesFilesFromTheQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1})
		printed(t, q, "f/a\tkey\nf/b\tkey\n", "append")
		synced := func(lost ...string) string {
			dir := t.TempDir()
			printed(t, q, "", "sync", "f/", dir, "--once")
			for _, name := range lost {
				noError(t, os.Remove(filepath.Join(dir, name)))
			}
			return dir
		}
		intact := synced()
		damaged := []string{synced("..data/b"), synced("..data"), synced("..data/b", "..sync.origin")}
		q.Members[0].Kill()

		s := startSidecar(t, q, intact, fallback(t, "a=git"))
		s.keeps("a=key b=key")
		s.logged("the fallback", 0)

		for _, dir := range damaged {
			before := filesIn(dir)
			s = startSidecar(t, q, dir, fallback(t, "a=git"))
			s.keeps(before)
			s.serves("/readyz", 503, "not been written")
			s.logged("has had files from the quorum", 1)
		}

		s = startSidecar(t, q, t.TempDir(), fallback(t, "a=git"))
		s.awaits("a=git")
		noError(t, os.RemoveAll(s.dir), os.Rename(intact, s.dir))
		s.keeps("a=key b=key")
		s.serves("/readyz", 503, "which the fallback never replaces")
	})
}

func TestARefusalIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true})
		down := memquorum.New(t, memquorum.Options{Voters: 1, TLS: true, Name: "down", Net: q.Net})
		running := q.Addresses(config.Client)[0]

		for name, settings := range map[string]string{
			"a wrong password": clientProperties(t, q, "wrong"),
			"another CA":       clientProperties(t, down, memquorum.Password),
			"no TLS":           "",
			"another key":      adminPropertiesOfAnotherCA(t, q),
		} {
			for _, servers := range []string{running, down.Addresses(config.Client)[0] + "," + running} {
				t.Logf("%s at %s", name, servers)
				s := startSidecar(t, q, t.TempDir(), fallback(t, "a=git"),
					"--timeout=3s", "--command-config="+settings, "--bootstrap="+servers)
				time.Sleep(10 * time.Second)
				s.serves("/readyz", 503, "not been written")
				s.logged("this is no outage", 1)
			}
		}
	})
}

// unreachable returns an address that fails at once, and one that drops packets.
func unreachable(t *testing.T, q *memquorum.Quorum) []string {
	t.Helper()
	silent := memquorum.Start(t, memquorum.Options{Voters: 1, Name: "silent", Net: q.Net}).Members[0]
	q.Net.Cut(memnet.Loopback, silent.IP, false)
	return []string{"down:9092", silent.Address(config.Client)}
}

func TestAnUnreachableAddressHidesNoSlowRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true})
		q.Net.SetDelay(memnet.Loopback, q.Members[0].IP, 400*time.Millisecond) // a login takes over 3 s
		settings := "--command-config=" + clientProperties(t, q, memquorum.Password)

		for _, address := range unreachable(t, q) {
			for says, flag := range map[string]string{
				"SASL_AUTHENTICATION_FAILED": "--command-config=" + clientProperties(t, q, "wrong"),
				"the quorum's topic is":      "--topic=wrong",
			} {
				servers := "--bootstrap=" + address + "," + q.Addresses(config.Client)[0]
				s := startSidecar(t, q, t.TempDir(), fallback(t, "a=git"), settings, flag, servers)
				time.Sleep(25 * time.Second)
				s.serves("/readyz", 503, "not been written")
				if log := s.stop(); !strings.Contains(log, says) {
					t.Errorf("%s: want %q in the log:\n%s", servers, says, log)
				}
			}
		}
	})
}

func TestASidecarOnTheFallbackLogsARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true})
		settings := clientProperties(t, q, "wrong")
		q.Members[0].Kill()
		s := startSidecar(t, q, t.TempDir(), fallback(t, "a=git"),
			"--command-config="+settings, "--bootstrap=down:9092,"+q.Addresses(config.Client)[0])
		s.awaits("a=git")

		q.Members[0].Start()
		time.Sleep(5 * time.Second)
		s.logged("SASL_AUTHENTICATION_FAILED", 1)
	})
}

func TestACertificateForAnotherHostIsARefusalOnlyAtAllAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true})
		other := memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true, Name: "other", Net: q.Net})
		settings := "--command-config=" + clientProperties(t, q, memquorum.Password)
		m := q.Members[0]
		m.Kill()
		q.Net.SetName(m.Host, other.Members[0].IP)

		for _, address := range unreachable(t, q) {
			servers := "--bootstrap=" + address + "," + m.Address(config.Client)
			s := startSidecar(t, q, t.TempDir(), fallback(t, "a=git"), settings, servers)
			time.Sleep(15 * time.Second)
			s.serves("/readyz", 200, "using the fallback")
			s.logged("this is no outage", 0)
		}

		s := startSidecar(t, q, t.TempDir(), fallback(t, "a=git"), settings)
		time.Sleep(15 * time.Second)
		s.serves("/readyz", 503, "not been written")
		s.logged("this is no outage", 1)
	})
}

// The client adds the Service NAME-peers to NAME-bootstrap, and either may lead to no member.
func TestARefusalAtOneOfTheOperatorsServicesIsNoOutage(t *testing.T) {
	for _, service := range []string{"orders-bootstrap", "orders-peers"} {
		synctest.Test(t, func(t *testing.T) {
			q := memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true})
			m := q.Members[0]
			q.Net.SetName(service, m.IP)
			address := strings.Replace(q.Addresses(config.Client)[0], m.Host, "orders-bootstrap", 1)

			s := startSidecar(t, q, t.TempDir(), fallback(t, "a=git"), "--timeout=3s", "--bootstrap="+address)
			time.Sleep(10 * time.Second)
			s.serves("/readyz", 503, "not been written")
			m.Kill()
			s.keeps("a=git")
			s.logged("this is no outage", 1)
		})
	}
}

func TestAnUnusableFallbackIsLoggedAtTheStart(t *testing.T) {
	large := directory(t, "a=")
	noError(t, os.Truncate(filepath.Join(large, "a"), keyfiles.MaxBytes+1))

	for says, dir := range map[string]string{
		"no such file":     filepath.Join(t.TempDir(), "missing"),
		"it has no files":  t.TempDir(),
		"is missing":       directory(t, "b=git"),
		"more than 64 MiB": large,
	} {
		synctest.Test(t, func(t *testing.T) {
			q := memquorum.Start(t, memquorum.Options{Voters: 1})
			printed(t, q, "", "put", "f/a", "key")
			s := startSidecar(t, q, t.TempDir(), "--fallback="+dir, "--require=a")
			s.awaits("a=key")
			s.serves("/readyz", 200, "last contact")
			s.logged(says, 1)

			q.Members[0].Kill()
			s = startSidecar(t, q, t.TempDir(), "--fallback="+dir, "--require=a")
			time.Sleep(15 * time.Second)
			s.serves("/readyz", 503, "not been written")
			noError(t, os.RemoveAll(dir), os.Rename(directory(t, "a=corrected"), dir))
			s.keeps("a=corrected")
		})
	}
}

func TestTheFallbackMustBeApartFromTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.New(t, memquorum.Options{Voters: 1})
		root := directory(t, "map/a=1")
		noError(t, os.Symlink("map", filepath.Join(root, "link")))

		for _, test := range []struct{ files, fallback, says string }{
			{files: "map", fallback: "map/", says: "overlaps"},
			{files: "new/", fallback: "new/map", says: "overlaps"},
			{files: "link/new/files", fallback: "map", says: "overlaps"},
			{files: "map-files", fallback: "map", says: "cannot be combined with --once"},
		} {
			wantRun(t, q, 2, test.says, "sync", "f/", root+"/"+test.files, "--fallback", root+"/"+test.fallback, "--once")
		}
	})
}
