// Package admin serves a member's HTTP endpoints: probes, metrics, status and the status page on HEALTH, and handoff,
// voter changes and the log level on ADMIN.
//
// The handlers read the published view and never touch the replica. The few that need the event loop go through
// [Member]. Package server owns the sockets and authenticates the callers of ADMIN.
//
// Start with http.go, which has the routes. metrics.go lists every metric, and status.go builds /v1/status.
//
// Do not rely on this package: it may change with any release.
package admin
