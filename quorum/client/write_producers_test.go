package client_test

import (
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// requestsInFlight is the limit of one Table or Log.
const requestsInFlight = 16

func knownProducers(t *testing.T, m *memquorum.Member) int {
	t.Helper()
	time.Sleep(2 * time.Second) // for the member to publish its state
	_, metrics := m.Get("/metrics")
	found := regexp.MustCompile(`(?m)^quorum_producers (\d+)$`).FindStringSubmatch(metrics)
	if found == nil {
		t.Fatalf("the metrics lack quorum_producers:\n%s", metrics)
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

func TestConcurrentCallsUseOneProducerForEachRequestInFlight(t *testing.T) {
	for name, call := range map[string]func(app *writingApp, key string) (int64, error){
		"Update": func(app *writingApp, key string) (int64, error) {
			return app.table.Update(app.t.Context(), key, func([]byte, bool) ([]byte, error) { return []byte("v"), nil })
		},
		"AppendBatch": func(app *writingApp, key string) (int64, error) {
			return app.log.AppendBatch(app.t.Context(), client.Record{Key: []byte(key), Value: []byte("v")})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				app := startPlainApp(t, 1)
				var calls sync.WaitGroup
				for i := range 300 {
					calls.Go(func() {
						if _, err := call(app, fmt.Sprint("k/", i)); err != nil {
							t.Error(err)
						}
					})
				}
				calls.Wait()

				if got := knownProducers(t, app.q.Members[0]); got == 0 || got > requestsInFlight {
					t.Errorf("the calls have used %d producers, want 1 to %d", got, requestsInFlight)
				}
			})
		})
	}
}

func TestWritesThatHaveWaitedForSpaceShareTheirProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := startFullApp(t)
		var calls sync.WaitGroup
		for i := range 300 {
			calls.Go(func() {
				if _, err := app.table.Put(t.Context(), fmt.Sprint("small/", i), []byte("v")); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(10 * time.Second)
		app.q.Members[0].Disk.(*vfs.Mem).SetVolumeSize(10 * smallVolume)
		calls.Wait()

		if got := knownProducers(t, app.q.Members[0]); got > requestsInFlight {
			t.Errorf("the calls have used %d producers, want at most %d", got, requestsInFlight)
		}
	})
}
