// Package backup copies a quorum's committed log to a store continuously, and restores a new quorum from it.
//
// # Layout
//
//	CLUSTERID.WRITER/                    a history: everything that one writer stored for one cluster
//	  20261226T120000Z-7f3a9c1e/         a chain: the time of its first mark, and a random number
//	    base/000000 …                    the snapshot, if any, and then the log up to the first mark
//	    log/000000-END-EPOCH-TIME        the manifest; the chain is usable only once it exists
//	    log/000001-END-EPOCH-TIME …      the batches that follow, and the marks that they reach
//
// A chain is complete in itself, and only the process that started it writes to it. No object is ever changed. The store
// therefore needs neither locks nor conditional writes.
//
// A mark is a time on the backup's clock and the leader's high watermark at that time. A restore to a time ends at a mark.
// Record timestamps play no part, because clients set them.
//
// # Reading order
//
// Format: object.go, keys.go. The restore point: catalog.go, choose.go, rules.go, and what they read: facts.go, histories.go,
// hole.go, unreadable.go. Restore: plan.go, jump.go, replay.go, restore.go.
// Backup: observer.go, chain.go, run.go, check.go, lifecycle.go, delete.go, health.go.
// docs/adr/0029-an-observer-takes-the-backup-and-a-restore-creates-a-new-quorum.md has the decisions.
//
// Do not rely on this package: it may change with any release.
package backup
