// Package kube reads Kubernetes objects for the operator, so that one team's objects cannot exhaust its memory or hide the
// objects of other teams. See ADR 49.
//
// Read cache.go first, which selects and slims the cached objects. oversized.go replaces those that are still too large with
// stubs, and decode.go removes the values that Go cannot decode. watch.go feeds the informers, pages.go lists in small pages,
// and recoverylists.go shares the list of a namespace's QuorumRecoveries, which are not cached.
//
// This package is not a public API: it may change with any release.
package kube
