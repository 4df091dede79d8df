package remote

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func refusedCallers(t *testing.T, q *memquorum.Quorum) int {
	t.Helper()
	_, metrics := q.Members[0].Get("/metrics")
	found := regexp.MustCompile(`(?m)^quorum_refused_callers_total (\d+)$`).FindStringSubmatch(metrics)
	if found == nil {
		t.Fatalf("the metrics lack the refused callers:\n%s", metrics)
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

// startWithKey starts a quorum with TLS and one key, and returns a client file with the right password.
func startWithKey(t *testing.T) (q *memquorum.Quorum, file string) {
	t.Helper()
	q = memquorum.Start(t, memquorum.Options{Voters: 1, TLS: true})
	file = clientProperties(t, q, memquorum.Password)
	printed(t, q, "", "put", "f/a", "1", "--command-config="+file)
	return q, file
}

func TestASidecarThatStartsWithAWrongPasswordLogsInRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _ := startWithKey(t)
		startSidecar(t, q, t.TempDir(), "--command-config="+clientProperties(t, q, "wrong"))
		time.Sleep(time.Minute)

		before := refusedCallers(t, q)
		time.Sleep(2 * time.Minute)
		if got := refusedCallers(t, q) - before; got < 3 || got > 9 {
			t.Errorf("got %d logins in two minutes, want one in 15 to 30 s", got)
		}
	})
}

// The pause is random, so the test ends it at several moments.
func TestASidecarLoadsAtOnceWhenItsFileIsCorrected(t *testing.T) {
	for name, wrongFile := range map[string]func(*testing.T, *memquorum.Quorum) string{
		"a wrong password": func(t *testing.T, q *memquorum.Quorum) string { return clientProperties(t, q, "wrong") },
		"a wrong CA": func(t *testing.T, q *memquorum.Quorum) string {
			other := memquorum.New(t, memquorum.Options{Voters: 1, TLS: true, Name: "other", Net: q.Net})
			return clientProperties(t, other, memquorum.Password)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, _ := startWithKey(t)
				for range 3 {
					file := wrongFile(t, q)
					s := startSidecar(t, q, t.TempDir(), "--command-config="+file)
					time.Sleep(40 * time.Second)

					noError(t, os.Rename(clientProperties(t, q, memquorum.Password), file))
					time.Sleep(2 * time.Second)
					if got := filesIn(s.dir); got != "a=1" {
						t.Errorf("two seconds after the correction, the files are %q", got)
					}
					s.stop()
				}
			})
		})
	}
}

func TestASidecarTakesItsNewPasswordWithoutAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, file := startWithKey(t)
		s := startSidecar(t, q, t.TempDir(), "--command-config="+file)
		s.awaits("a=1")

		q.RotatePassword("next")
		noError(t, os.Rename(clientProperties(t, q, "next"), file))
		time.Sleep(17 * time.Minute)

		const none = `quorum_previous_password_connections{user="app"} 0`
		if _, metrics := q.Members[0].Get("/metrics"); !strings.Contains(metrics, none) {
			t.Errorf("the metrics lack %s", none)
		}
		if got := refusedCallers(t, q); got != 0 {
			t.Errorf("the member counts %d refused callers", got)
		}
		s.logged("WARN", 0)
	})
}
