package main

import "math/rand/v2"

// serviceAddress stands for a Service. Nothing listens there, and its host is the one in the members' certificates.
const serviceAddress = "127.0.0.1:1"

// router replaces serviceAddress by a random member for each connection, as kube-proxy does.
type router struct{ members []string }

// route returns the address to dial.
func (r router) route(address string) string {
	if address != serviceAddress {
		return address
	}
	return r.members[rand.N(len(r.members))]
}
