package remote

import (
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestServeWorksOnItsDefaultsWithAPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3, TLS: true, ReadPrefixes: []string{"f/", "g/"}})
		login := "--command-config=" + clientProperties(t, q, memquorum.Password)
		printed(t, q, "", "put", "g/a", "1", login)

		ctx, signal := context.WithCancel(t.Context())
		var serving sync.WaitGroup
		defer serving.Wait()
		defer signal()
		serving.Go(func() {
			code, log := runUntil(ctx, q, "", io.Discard, []string{"serve", "f/", "g/", "--health=127.0.0.1:8081", "-o=json", login})
			if code != 0 || !strings.Contains(log, `"msg":"Serving the keys","listener":"127.0.0.1:8500"`) {
				t.Errorf("serve has ended with the code %d and the log:\n%s", code, log)
			}
		})
		time.Sleep(5 * time.Second)

		(&daemon{t: t, q: q, health: "127.0.0.1:8081"}).serves("/readyz", 200, "ok")
		(&daemon{t: t, q: q, health: "127.0.0.1:8500"}).serves("/v1/kv/g/a?raw", 200, "1")
		put, err := http.NewRequest(http.MethodPut, "http://127.0.0.1:8500/v1/kv/f/b", strings.NewReader("2"))
		noError(t, err)
		response, err := q.Net.HTTPClient().Do(put)
		noError(t, err)
		response.Body.Close()
		if got := printed(t, q, "", "get", "f/b", login); got != "2\n" {
			t.Errorf("after a PUT with the status %d, get prints %q", response.StatusCode, got)
		}

		wantRun(t, q, 1, "choose another port with --listen", "serve", "f/", "--listen=localhost:8500", login)
		wantRun(t, q, 1, "--health 127.0.0.1:8081", "serve", "f/", "--listen=127.0.0.1:8501", "--health=127.0.0.1:8081", login)
		wantRun(t, q, 1, `"f/" or "g/"`, "serve", "other/", "--listen=127.0.0.1:8501", login)
	})
}

func TestServeRefusesBadArguments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.New(t, memquorum.Options{Voters: 1})
		wantRun(t, q, program.BadUsage, "expected a PREFIX", "serve")
		wantRun(t, q, program.BadUsage, "above 0", "serve", "f/", "--max-bytes=0")
		for _, address := range []string{":8500", "0.0.0.0:8500", "[::]:8500", "10.0.0.1:8500", "8500", "localhost"} {
			wantRun(t, q, program.BadUsage, "expected a loopback address", "serve", "f/", "--listen", address)
		}
	})
}

func TestReadyzOfSyncNamesARefusedPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true})
		settings := clientProperties(t, q, memquorum.Password)
		printed(t, q, "", "put", "f/a", "1", "--command-config", settings)
		s := startSidecar(t, q, t.TempDir(), "--command-config", settings)
		s.awaits("a=1")

		noError(t, os.Rename(clientProperties(t, q, "revoked"), settings))
		q.Members[0].Kill() // so that the sidecar logs in again
		q.Members[0].Start()
		s.keeps("a=1")
		s.serves("/readyz", 200, "SASL_AUTHENTICATION_FAILED")
	})
}
