package filesync

import (
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/sidecar"
)

// The loop wakes at each response of the quorum, and a check reads the metadata of every file.
func TestTheFilesAreCheckedOnlyOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "a")
		dir, err := keyfiles.Open(filepath.Dir(file))
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		if _, err := dir.Write([]keyfiles.File{{Path: "a"}}, keyfiles.Origin{}); err != nil {
			t.Fatal(err)
		}
		s := newSyncer(Options{Dir: dir, Log: slog.New(slog.DiscardHandler)})

		for elapsed := time.Second; elapsed <= 2*repairInterval; elapsed += time.Second {
			time.Sleep(time.Second)
			if err := os.RemoveAll(file); err != nil {
				t.Fatal(err)
			}
			s.repairIfDue(repairInterval)
			_, err := os.Stat(file)
			if checked, want := err == nil, elapsed%repairInterval == 0; checked != want {
				t.Fatalf("checked after %v: %t, want %t", elapsed, checked, want)
			}
		}
	})
}

func TestTheLoopSleepsUntilItsNextTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		for name, test := range map[string]struct {
			state state
			want  time.Duration
		}{
			"report a loss of contact": {state: state{contact: sidecar.Contact{Last: now.Add(-time.Second)}}, want: 9 * time.Second},
			"repeat a write":           {state: state{contact: sidecar.Contact{Last: now}, writeErr: syscall.ENOSPC}, want: retryInterval},
			"repair during an outage":  {state: state{contact: sidecar.Contact{Last: now.Add(-time.Hour), Err: syscall.ECONNREFUSED}}, want: repairInterval},
		} {
			s := &syncer{Options: Options{Timeout: 10 * time.Second}, health: &health{state: test.state}, verified: now}
			if got := s.untilNextTask(now.Add(retryInterval)); got != test.want {
				t.Errorf("%s: after %v, want %v", name, got, test.want)
			}
		}
	})
}
