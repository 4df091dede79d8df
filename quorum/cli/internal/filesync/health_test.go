package filesync

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/promtext"
)

func TestTableThatCannotLoadIsReportedWithoutLosingReadiness(t *testing.T) {
	dir, err := keyfiles.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if _, err := dir.Write([]keyfiles.File{{Path: "a"}}, keyfiles.Origin{Prefix: "f/", ClusterID: "c"}); err != nil {
		t.Fatal(err)
	}
	s := newSyncer(Options{Prefix: "f/", Dir: dir, Log: slog.New(slog.DiscardHandler)})
	for _, c := range []struct {
		err    error
		metric string
	}{
		{err: client.ErrReloading, metric: "quorum_sync_rejected 1"},
		{err: client.ErrTooManyKeys, metric: "quorum_sync_rejected 1"},
		{err: client.ErrNoLeader, metric: "quorum_sync_rejected 0"},
	} {
		s.noteContact(client.TableStatus{LastContact: time.Now(), Err: c.err}, nil)
		metrics := httptest.NewRecorder()
		s.health.writeMetrics(promtext.Respond(metrics))
		if !strings.Contains(metrics.Body.String(), "\n"+c.metric+"\n") {
			t.Errorf("%v: the metrics lack %q:\n%s", c.err, c.metric, metrics.Body)
		}
		status := s.health.status(httptest.NewRequestWithContext(t.Context(), http.MethodGet, StatusPath, nil)).(Status)
		if _, notReady := s.health.ready(); notReady != nil || status.Problem != c.err.Error() {
			t.Errorf("%v: the status has the problem %q, and /readyz the error %v", c.err, status.Problem, notReady)
		}
	}
}

func TestOnlySomeSkippedKeysAreLogged(t *testing.T) {
	var log strings.Builder
	s := &syncer{Options: Options{Log: slog.New(slog.NewTextHandler(&log, nil))}}
	skipped := map[string]error{}
	for i := range 1000 {
		skipped["f/../"+strconv.Itoa(i)] = errors.New("not a safe path")
	}
	s.logSkipped(skipped)
	if lines := strings.Count(log.String(), "\n"); lines != 21 || !strings.Contains(log.String(), "keys=980") {
		t.Errorf("got %d lines, want 20 keys and the number of the others:\n%s", lines, log.String())
	}
}
