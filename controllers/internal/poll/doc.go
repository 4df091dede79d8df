// Package poll sends the operator's requests to members and backups, and polls their status in the background. See ADR 27.
//
// Read admin.go first, which has the requests, and then poller.go. steady.go checks only the leader of a quorum that has nothing
// to do. responselimit.go bounds what the operator reads from a member, because users choose its image.
//
// This package is not a public API: it may change with any release.
package poll
