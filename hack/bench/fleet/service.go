package main

import (
	"maps"
	"math/rand/v2"
	"sync"
)

// serviceAddress stands for a Service. Nothing listens there, and its host is the one in the members' certificates.
const serviceAddress = "127.0.0.1:1"

// router replaces serviceAddress by a random member for each connection, as kube-proxy does, and counts the connections.
type router struct {
	members []string

	mu             sync.Mutex
	direct, spread map[string]int // by the member's address
}

func newRouter(members []string) *router {
	return &router{members: members, direct: map[string]int{}, spread: map[string]int{}}
}

// route returns the address to dial.
func (r *router) route(address string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if address != serviceAddress {
		r.direct[address]++
		return address
	}
	address = r.members[rand.N(len(r.members))]
	r.spread[address]++
	return address
}

func (r *router) counts() (direct, spread map[string]int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.direct), maps.Clone(r.spread)
}
