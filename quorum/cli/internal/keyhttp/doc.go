// Package keyhttp implements `quorum serve`: it puts a client.Table for each prefix behind the routes
// of Consul's key-value API, so that Consul's clients work unchanged.
//
// A read is linearizable unless it asks for stale data. A write is one client.Table.Txn, and only
// the status 504 leaves its outcome open. The Table lets concurrent reads share their request for
// the end of the log, and concurrent unconditional writes their append.
//
// An index is Consul's word for the version of a key or of a listing. Clients pass it back as the
// condition of a write, or to wait for a change.
//
// Start with handler.go, which has the way of a request. Package request parses it, prefixes.go
// finds its store, read.go or txn.go runs it there, and response.go encodes the result. index.go
// derives indexes from offsets, store.go follows a Table, and waiters.go wakes the reads that wait.
// run.go starts and stops the process, and health.go has its probes and metrics.
//
// Do not rely on this package: it may change with any release.
package keyhttp
