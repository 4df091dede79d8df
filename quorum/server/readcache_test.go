package server

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

func TestIdenticalReadsShareOneReadOfTheLog(t *testing.T) {
	var c readCache
	reads := byte(0)
	for i, step := range []struct {
		at   time.Duration
		key  readKey
		want byte // the number of the read whose result is returned
	}{
		{0, readKey{offset: 5, end: 6, maxBytes: 100}, 1},
		{time.Millisecond, readKey{offset: 5, end: 6, maxBytes: 100}, 1},
		{time.Millisecond, readKey{offset: 5, end: 7, maxBytes: 100}, 2},
		{time.Millisecond, readKey{offset: 5, end: 7, maxBytes: 10}, 3},
		{time.Second, readKey{offset: 5, end: 7, maxBytes: 10}, 4},
	} {
		got, err := c.find(raft.Instant(step.at), step.key, func() (storage.Records, error) {
			reads++
			return storage.Records{Bytes: []byte{reads}}, nil
		})
		if err != nil || got.Bytes[0] != step.want {
			t.Errorf("step %d: got read %d and error %v, want read %d", i, got.Bytes[0], err, step.want)
		}
	}
}
