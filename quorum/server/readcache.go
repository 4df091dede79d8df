package server

import (
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// readCache holds the latest small read of the log. After a commit, all readers that follow the log ask for the same
// batches at once, and this saves reading and validating them for each one. Committed records never change.
type readCache struct{ last atomic.Pointer[cachedRead] }

type readKey struct {
	offset, end int64
	maxBytes    int
	form        fetchForm
	snapshot    storage.Compacted // a Table is told which snapshot its records are from
}

type cachedRead struct {
	readKey
	expires raft.Instant
	bytes   []byte
}

// readCacheAge is how long a cached read is used: long enough to respond to all consumers that one
// commit has woken.
const readCacheAge = 250 * time.Millisecond

// maxCachedRead is the size of the largest read that is cached.
const maxCachedRead = 64 << 10

// find returns the cached records for key, or else calls read. The caller must not modify them.
func (c *readCache) find(now raft.Instant, key readKey, read func() (storage.Records, error)) (storage.Records, error) {
	if last := c.last.Load(); last != nil && last.readKey == key && now < last.expires {
		return storage.Records{Bytes: last.bytes}, nil
	}
	found, err := read()
	if err == nil && found.Section == nil && found.Size() <= maxCachedRead {
		c.last.Store(&cachedRead{key, now.Add(readCacheAge), found.Bytes})
	}
	return found, err
}
