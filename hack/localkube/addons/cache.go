package main

import (
	"context"
	"net/netip"
	"os"
	"sync"
	"time"
)

// How long NodeLocal DNSCache keeps an answer of the cluster's zone at most.
const (
	cacheAddressesFor = 30 * time.Second
	cacheMissingFor   = 5 * time.Second
)

// cache keeps the answers of its source while a file exists, so that a test can turn it on in a running cluster.
type cache struct {
	source names
	file   string

	mu      sync.Mutex
	answers map[string]cachedAnswer
}

type cachedAnswer struct {
	addresses []netip.Addr
	expires   time.Time
}

func newCache(source names, file string) *cache {
	return &cache{source: source, file: file, answers: map[string]cachedAnswer{}}
}

func (c *cache) addresses(ctx context.Context, name string) ([]netip.Addr, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := os.Stat(c.file); err != nil {
		clear(c.answers)
		return c.source.addresses(ctx, name)
	}
	if answer := c.answers[name]; time.Now().Before(answer.expires) {
		return answer.addresses, nil
	}
	addresses, err := c.source.addresses(ctx, name)
	if err != nil {
		return nil, err
	}
	keep := cacheAddressesFor
	if len(addresses) == 0 {
		keep = cacheMissingFor
	}
	c.answers[name] = cachedAnswer{addresses: addresses, expires: time.Now().Add(keep)}
	return addresses, nil
}
