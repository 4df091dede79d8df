package remote

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// reloader is a program's reload endpoint, whose behavior a test can replace.
type reloader struct {
	flag     string
	requests atomic.Int32
	handler  atomic.Pointer[http.HandlerFunc]
}

func startReloader(t *testing.T, q *memquorum.Quorum, address string) *reloader {
	listener, err := q.Net.Listen(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	p := &reloader{flag: "--notify-url=http://ops:secret@" + address + "/secret,path?token=secret"}
	p.responds(http.StatusOK, "")
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.requests.Add(1)
		(*p.handler.Load())(w, r)
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return p
}

func (p *reloader) does(handler http.HandlerFunc) { p.handler.Store(&handler) }

func (p *reloader) responds(code int, body string) {
	p.does(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, code) })
}

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func TestOneProgramsFailureNeitherRepeatsNorDelaysAnothersReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1})
		first, second := startReloader(t, q, "127.0.0.1:9090"), startReloader(t, q, "127.0.0.1:9091")
		reloads := func(want int32) {
			t.Helper()
			if got := second.requests.Load(); got != want {
				t.Errorf("the second program has reloaded %d times, want %d", got, want)
			}
		}
		first.does(hang)
		s := startSidecar(t, q, t.TempDir(), first.flag, second.flag, second.flag, "--notify-url=")
		time.Sleep(2 * time.Second)
		reloads(1)
		printed(t, q, "", "put", "f/a", "1")
		time.Sleep(time.Second)
		reloads(2)
		time.Sleep(time.Minute)
		reloads(2)

		dir := directory(t, "a=1")
		wantWait(t, q, dir, "ips.1:8081", 1, "--notify-url 1 (127.0.0.1:9090) has not accepted", "within 10s: raise --timeout")
		first.responds(http.StatusOK, "")
		time.Sleep(20 * time.Second)
		wantWait(t, q, dir, "ips.1:8081", 0, "1 sidecar")
		s.serves("/metrics", 200, "\nquorum_sync_rejected 0\n")
		second.responds(http.StatusBadRequest, "")
		wantWait(t, q, directory(t, "a=2"), "ips.1:8081", 1, "--notify-url 2 (127.0.0.1:9091) has not accepted")
		s.serves("/metrics", 200, "\nquorum_sync_rejected 1\n")
		s.logged("secret", 0)
	})
}

func TestOnceNotifiesEveryProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1})
		slow, good := startReloader(t, q, "127.0.0.1:9090"), startReloader(t, q, "127.0.0.1:9091")
		slow.does(hang)
		code, stderr := runAt(t, q, "", io.Discard, "sync", "f/", t.TempDir(), "--once", slow.flag, "--notify-url=http://127.0.0.1/secret", good.flag)
		const want = "--notify-url 1 (127.0.0.1:9090): the program has not responded within 10s: raise --timeout if its reload takes longer; " +
			"--notify-url 2 (127.0.0.1:80): connect: connection refused\n"
		if code != 1 || !strings.HasSuffix(stderr, want) || strings.Contains(stderr, "secret") || good.requests.Load() != 1 {
			t.Errorf("code %d, %d requests to the working program, and:\n%s", code, good.requests.Load(), stderr)
		}
	})
}

func TestSyncLogsEachNewCauseOfAFailedReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1})
		s := startSidecar(t, q, t.TempDir(), "--notify-url=http://127.0.0.1:9090/secret")
		time.Sleep(20 * time.Second)
		p := startReloader(t, q, "127.0.0.1:9090")
		p.responds(http.StatusForbidden, "switched\noff \x1b[2J\u009b"+strings.Repeat("x", 300)+"the end")
		time.Sleep(3 * time.Minute)
		p.does(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, fmt.Sprint("attempt ", p.requests.Load()), http.StatusInternalServerError)
		})
		time.Sleep(150 * time.Second)
		p.responds(http.StatusOK, "")
		time.Sleep(10 * time.Second)
		s.logged(`err="connect: connection refused" url="--notify-url 1 (127.0.0.1:9090)"`, 1)
		s.logged("the response is 403 Forbidden", 1)
		s.logged(`details="switched off \\x1b[2J\\u009bxxx`, 1)
		s.logged("the end", 0)
		s.logged(`details="attempt `, 3)
		s.logged("The notification succeeded", 1)
		s.logged("secret", 0)
	})
}

func TestTheHealthPortShowsNothingOfAResponseButItsCode(t *testing.T) {
	for response, problem := range map[string]string{
		"HTTP/1.1 500 Bad\r\nContent-Length: 7\r\n\r\nprivate":     "the response is 500 Internal Server Error",
		"HTTP/1.1 400 private\r\nContent-Length: 7\r\n\r\nprivate": "the response is 400 Bad Request",
		"private\r\n": "the program has sent no valid HTTP response",
	} {
		synctest.Test(t, func(t *testing.T) {
			q := memquorum.Start(t, memquorum.Options{Voters: 1})
			p := startReloader(t, q, "127.0.0.1:9090")
			p.does(func(w http.ResponseWriter, _ *http.Request) {
				if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
					_, _ = io.WriteString(conn, response)
					_ = conn.Close()
				}
			})
			s := startSidecar(t, q, t.TempDir(), p.flag)
			time.Sleep(10 * time.Second)
			s.serves("/v1/sync", 200, `(127.0.0.1:9090) has not accepted the files: `+problem+`"`)
			s.logged("private", 1)
		})
	}
}
