package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// An append ends with its context, even if its response was lost and there has been no leader since.
func TestAppendEndsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := false
		address := fakemember.StartLeader(t, func(m *wire.MetadataResponse) any {
			if lost {
				m.Error, m.Leader, m.Controller = wire.LeaderNotAvailable, raft.None, raft.None
			}
			return m
		}, func() any {
			lost = true
			return nil
		})
		log, err := newClient(t).OpenLog([]string{address}, FromEarliest)
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		ended := make(chan error, 1)
		go func() {
			_, err := log.Append(ctx, []byte("k"), []byte("v"))
			ended <- err
		}()
		select {
		case err := <-ended:
			if err == nil {
				t.Error("appended")
			}
		case <-time.After(10 * time.Second):
			t.Error("still running 10 s after its deadline")
		}
	})
}
