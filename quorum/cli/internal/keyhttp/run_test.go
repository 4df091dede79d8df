package keyhttp

import (
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func loggedIn(q *memquorum.Quorum, password string) *client.Client {
	security := &client.Security{TLS: q.ClientTLS(false), User: memquorum.User, Password: password}
	return &client.Client{Dial: q.Net.Dial, Security: security}
}

func expectLogged(t *testing.T, log string, times map[string]int) {
	t.Helper()
	for text, want := range times {
		if got := strings.Count(log, text); got != want {
			t.Errorf("the log has %q %d times, want %d:\n%s", text, got, want, log)
		}
	}
}

func TestItListensOnlyOnceTheKeysAreLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.New(t, memquorum.Options{Voters: 1})
		p := launch(t, q, 8500, Options{})
		time.Sleep(90 * time.Second)
		p.expect("GET app/a?stale", "", 0, "refused")
		if live, ready := p.probe("/livez"), p.probe("/readyz"); live.status != 200 || ready.status != 503 {
			t.Errorf("/livez is %v and /readyz %v, want 200 and 503", live, ready)
		}
		p.expectMetrics("quorum_serve_ready 0", "quorum_serve_last_contact_age_seconds 90")
		launch(t, q, 8501, Options{}).stop()

		// The Table looks for a member's copy at 91 s and at 94 s. If the member started just before that, the Table could
		// load its copy during a pause between two attempts at the leader, and the process would rightly warn of that.
		time.Sleep(1500 * time.Millisecond)
		q.Members[0].Start()
		p.awaitReady()
		p.put("app/a=secret")
		p.expectMetrics("quorum_serve_ready 1", `quorum_serve_keys{prefix="app/"} 1`, `quorum_serve_responses_total{code="200"} 1`)
		if got := p.probe("/v1/kv/app/a?raw"); got.status != 404 {
			t.Errorf("the health port responds to a read with %v", got)
		}
		expectLogged(t, p.stop(), map[string]int{"connection refused": 1, "Serving the keys": 1, "Cannot follow": 0})
	})
}

func TestAPortInUseIsTheOnlyComplaint(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		const healthPortOfP = 8600
		log, err := launch(t, p.q, healthPortOfP, Options{}).wait()
		if !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("Run has returned %v, want the error of Listen", err)
		}
		expectLogged(t, log, map[string]int{"WARN": 0})
	})
}

func TestAUserGetsOnlyItsRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true, ReadPrefixes: []string{"app/"}, WritePrefix: "app/own/"})
		for cause, o := range map[string]Options{
			`prefix "other/"`:            {Client: loggedIn(q, memquorum.Password), Prefixes: []string{"app/", "other/"}},
			"SASL_AUTHENTICATION_FAILED": {Client: loggedIn(q, "wrong")},
		} {
			if _, err := launch(t, q, 8500, o).wait(); err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("Run has returned %v, want %s", err, cause)
			}
		}

		p := start(t, q, 8500, Options{Client: loggedIn(q, memquorum.Password)})
		p.put("app/own/a=1")
		p.expect("PUT app/a", "1", 403, "app/own/")

		q.Net.Stall(q.Members[0].IP, memnet.Loopback)
		p.expect("GET app/own/a", "", 503, "") // an outage, although the last response was a refusal
	})
}

func TestAnOutageFailsAllButStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3})
		p := start(t, q, 8500, Options{})
		p.put("app/a=old")
		waiting, bounded, stale := p.watch("app/a?raw"), p.watch("app/a?raw&max_stale=40s"), p.watch("app/a?raw&stale")

		q.Members[0].Kill()
		q.Members[1].Kill()
		expectWithin(t, 2*maxSilence, waiting, 503, "no member responds")
		expectWaiting(t, bounded)
		expectWithin(t, 40*time.Second, bounded, 503, "no member responds")
		for _, line := range []string{"GET app/a", "GET app/a?max_stale=5s", "PUT app/a", "DELETE app/?recurse"} {
			expectWithin(t, testTimeout, p.begin(line, "lost"), 503, "no leader")
		}

		got := p.expect("GET app/a?raw&stale", "", 200, "old")
		age, _ := strconv.Atoi(got.header.Get("X-Consul-LastContact"))
		if age < 60_000 || got.header.Get("X-Consul-KnownLeader") != "false" {
			t.Errorf("a stale read has the headers %v, want an old contact and no leader", got.header)
		}
		p.expect("GET /v1/status/leader", "", 200, `""`)
		if got := p.probe("/readyz"); got.status != 200 || !strings.Contains(got.body, "no member responds") {
			t.Errorf("/readyz is %v, want 200 with the cause", got)
		}

		late := start(t, q, 8501, Options{})
		late.expect("GET app/a?raw&stale", "", 200, "old")
		late.expect("GET app/a", "", 503, "no leader")
		late.expectMetrics(`quorum_serve_stale{prefix="app/"} 1`, `quorum_serve_failing{prefix="app/"} 0`)

		q.Members[0].Start()
		q.Leader()
		late.expect("GET app/a?raw", "", 200, "old")
		late.put("app/a=new")
		expectWithin(t, 10*time.Second, stale, 200, "new")
		time.Sleep(2 * checkInterval)
		expectLogged(t, p.stop(), map[string]int{"Following the quorum again": 1})
	})
}

func TestAFailoverWakesNoWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3})
		p := start(t, q, 8500, Options{})
		p.put("app/a=1")
		waiting := p.watch("app/?recurse")

		q.Leader().Kill()
		time.Sleep(2 * maxSilence)
		expectWaiting(t, waiting)
		p.put("app/b=2")
		expectWithin(t, time.Second, waiting, 200, "app/b")
	})
}

// renameUser edits the access files of all members. Another name revokes the user.
func renameUser(t *testing.T, q *memquorum.Quorum, from, to string) {
	t.Helper()
	for _, m := range q.Members {
		text, err := vfs.ReadFile(m.Disk, m.AccessFile)
		if err != nil || !strings.Contains(string(text), "."+from) {
			t.Fatalf("%s lacks the user %s (%v):\n%s", path.Base(m.AccessFile), from, err, text)
		}
		if err := vfs.WriteFileAtomic(m.Disk, m.AccessFile, []byte(strings.ReplaceAll(string(text), "."+from, "."+to))); err != nil {
			t.Fatal(err)
		}
	}
}

func TestARevocationFailsEveryReadUntilItIsReverted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3, TLS: true})
		p := start(t, q, 8500, Options{Client: loggedIn(q, memquorum.Password)})
		p.put("app/a=1")
		waiting, stale := p.watch("app/a?raw"), p.watch("app/a?raw&stale")

		const cause = "SASL_AUTHENTICATION_FAILED"
		renameUser(t, q, memquorum.User, "revoked")
		expectWithin(t, 10*time.Second, waiting, 403, cause)
		expectWithin(t, time.Second, stale, 403, cause)
		for _, line := range []string{"GET app/a", "GET app/a?stale", "PUT app/a", "PUT app/a?cas=0", "DELETE app/?recurse"} {
			p.expect(line, "2", 403, cause)
		}
		p.expectMetrics(`quorum_serve_failing{prefix="app/"} 1`)
		if got := p.probe("/readyz"); got.status != 200 || !strings.Contains(got.body, cause) {
			t.Errorf("/readyz is %v, want 200 with the cause", got)
		}

		renameUser(t, q, "revoked", memquorum.User)
		q.Await("a read", func() bool { return p.send(t.Context(), "GET app/a?raw", "").body == "1" })
		waiting = p.watch("app/a?raw")
		p.put("app/a=3")
		expectWithin(t, time.Second, waiting, 200, "3")
	})
}

func TestOnlyAWriteThatMayBeCommittedGets504(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		p.put("app/a=1")
		p.q.Net.Stall(p.q.Members[0].IP, memnet.Loopback)
		p.expect("PUT app/a", "2", 504, "read the key")

		p.q.Net.Heal(p.q.Members[0].IP, memnet.Loopback)
		p.expect("GET app/a?raw", "", 200, "2")
	})
}

func TestAFullDiskFailsAPutInTimeBesideReadsAndAllowsADelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const volume = 4 << 20
		q := memquorum.New(t, memquorum.Options{Voters: 1, Properties: []string{"metadata.log.segment.bytes=1048576"}})
		q.Members[0].Disk.(*vfs.Mem).SetVolumeSize(volume)
		q.Members[0].Start()
		p := start(t, q, 8500, Options{})
		value := strings.Repeat("v", volume/16)
		for i := 0; p.send(t.Context(), fmt.Sprint("PUT app/", i), value).status == 200; i++ {
		}

		writing := p.begin("PUT app/more", value)
		for range testTimeout / time.Second {
			p.expect("GET app/?keys", "", 200, "app/0")
			time.Sleep(time.Second)
		}
		expectWithin(t, time.Second, writing, 503, "volume")
		p.expect("DELETE app/?recurse", "", 200, "true")
	})
}

func TestATreeThatKeepsChangingIsNotDeleted(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, near *process) {
		q, ip := near.q, near.q.Net.AddHost("far")
		q.Net.SetDelay(ip, q.Members[0].IP, 200*time.Millisecond)
		far := start(t, q, 8501, Options{Client: &client.Client{Dial: q.Net.DialFrom(ip)}})
		near.put("app/kept=1")

		var done atomic.Bool
		var writer sync.WaitGroup
		writer.Go(func() {
			for !done.Load() {
				near.put("app/busy=1")
				time.Sleep(100 * time.Millisecond)
			}
		})
		far.expect("DELETE app/?recurse", "", 503, "nothing was written")
		done.Store(true)
		writer.Wait()
		far.expect("GET app/kept?raw", "", 200, "1")
	})
}

func TestASignalEndsWaitsAndCompletesWrites(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		p.put("app/a=1")
		waiting := p.watch("app/idle?raw")
		p.q.Net.Stall(p.q.Members[0].IP, memnet.Loopback)
		writing := p.begin("PUT app/a", "2")

		p.signal()
		expectWithin(t, time.Second, waiting, 404, "")
		expectWaiting(t, writing)
		p.q.Net.Heal(p.q.Members[0].IP, memnet.Loopback)
		expectWithin(t, 5*time.Second, writing, 200, "true")
		expectLogged(t, p.stop(), map[string]int{"WARN": 0})
	})
}

func TestConcurrentRequestsShareTheirRequestsToTheQuorum(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, first *process) {
		q, ip := first.q, first.q.Net.AddHost("sidecar")
		p := start(t, q, 8501, Options{Client: &client.Client{Dial: q.Net.DialFrom(ip)}})
		p.put("app/a=1")
		bytesFor := func(callers int, line string) int64 {
			before := q.Net.Sent(ip)
			var all sync.WaitGroup
			for range callers {
				all.Go(func() { p.expect(line, "1", 200, "") })
			}
			all.Wait()
			return q.Net.Sent(ip) - before
		}

		for _, line := range []string{"GET app/a", "PUT app/a"} {
			if one, many := bytesFor(1, line), bytesFor(64, line); many > 16*one {
				t.Errorf("%s: one caller makes the sidecar send %d bytes, and 64 callers %d", line, one, many)
			}
		}
	})
}
