// Package storage is a member's data directory: its identity, its vote and its log. All formats are Kafka's,
// so Kafka's tools can read our files and we can read Kafka's. The last five names below are our own.
//
//	<dir>/meta.properties                         cluster, node and directory id; its presence means "formatted"
//	<dir>/.lock                                   held while a process has the directory open
//	<dir>/<topic>-0/quorum-state                  ElectionState: epoch, leader, vote
//	<dir>/<topic>-0/quorum-state.tmp              reserved space for the next one (spare.go)
//	<dir>/<topic>-0/ballast                       reserved space for appends on a full disk (ballast.go)
//	<dir>/<topic>-0/<20 digits>.log               segments of record batches, named by their first offset
//	<dir>/<topic>-0/leader-epoch-checkpoint       first offset of each epoch; checks the first batch, and is rebuilt at startup
//	<dir>/<topic>-0/partition.metadata            topic id
//	<dir>/<topic>-0/<offset>-<epoch>.checkpoint   snapshots; 0-0 is the bootstrap checkpoint that Format writes
//	<dir>/<topic>-0/committed                     a position that is known to be committed and on disk
//	<dir>/<topic>-0/lacks                         a position that the log must reach before the member votes freely
//	<dir>/<topic>-0/opaque                        present if the member runs with topic.mode=opaque
//	<dir>/<topic>-0/sole-voter                    whether the member is the only voter, if it ever was (markers.go)
//	<dir>/<topic>-0.damaged-<n>/                  corrupt files that were set aside (quarantine.go)
//
// # Durability
//
// WriteElectionState returns after the fsync. Append returns before it; Flush, which may run on another
// goroutine, makes durable what was appended before it began. At most MaxGroup bytes are ever unsynced:
// Append flushes rather than exceed that.
//
// Open truncates damage at the end of the log only if it is a torn write: it is above the committed position,
// at most MaxGroup bytes follow, and it looks like an interrupted write (IsTorn). Preallocated zeros are such a
// tail too (prealloc.go). Any other damage is LOG_CORRUPT, and nothing is truncated.
//
// A failed fsync is never retried: every later call returns the same Fault. The one exception is creating the
// spare file on a full disk, because that file holds no data.
//
// # Corruption
//
// A batch's CRC does not cover its offset and epoch. Open checks those with CheckBatch, and every later read
// compares them with what is in memory (chunk.go). Our quorum-state, meta.properties, committed and checkpoints
// carry a CRC-32C in a place that Kafka ignores. A Scrub reads the data that nothing else reads.
//
// Corruption that any goroutine finds stops the directory (Dir.Err). The next Open sets corrupt data aside
// if a checkpoint covers it (covered.go). If it fails with a Repairable error instead, Quarantine replaces the log
// with an empty one.
//
// # Snapshots
//
// A checkpoint covers the log up to the offset in its name. It has a SnapshotHeader (with kraft.version, the
// voters and the consumer group state), data batches, and a SnapshotFooter. The data is what Kafka's log cleaner
// would leave: the newest record of each key, in its batch and at its offset. BeginCompaction creates one,
// BeginDownload, Verify and Install take one from another member, and BeginClean applies retention. Each has a
// short step for the goroutine that owns the Dir, and a long step that any goroutine may run.
//
// These invariants hold after every call, and after a crash once Open has returned:
//
//   - A checkpoint is complete and durable before anything relies on it, and never changes.
//   - The newest checkpoint ends between the start and the end of the log. After a crash between an Install
//     and the deletion of the log that it replaces, Open finishes the deletion.
//   - The log never starts after the oldest checkpoint and has no gaps: segments are deleted oldest first, each
//     deletion durable before the next.
//
// Open deletes partial files (.part and .tmp) first, because they may have filled the disk. It falls back from a
// corrupt checkpoint to an older one if the log covers the difference; otherwise it fails with SNAPSHOT_MISSING.
//
// Clients see a Topic (ReadFrom, Walk): one checkpoint's data, then the log after it. A reader needs no
// session, because it can continue at its offset in a newer checkpoint. Deleted files stay open while they are read.
//
// A checkpoint keeps the last five batches of each idempotent producer, without records if necessary, so a member
// that starts from it detects the same duplicates as the others. A tombstone stays until its delete horizon, which
// is set when it first enters a checkpoint (see record.Compact). The last record stays even then.
//
// # Concurrency
//
// One goroutine owns a Dir. Until Close, other goroutines may call Flush, WriteCommitted, the read methods of Log
// and Dir, and the long steps named above. Committed records are never truncated, and a read of them that overlaps
// a truncation of later ones is retried. A read of uncommitted records may get ErrOffset, or batches that are
// truncated a moment later. So may a read from Log below the newest checkpoint.
//
// # Reading order
//
// dir.go, spare.go, ballast.go, recover.go, extent.go, checker.go, log.go, prealloc.go, segment.go, chunk.go, read.go; then
// checkpoint.go, compact.go, download.go, clean.go, topic.go, history.go, seek.go; then scrub.go, covered.go and quarantine.go.
//
// Do not rely on this package: it may change with any release.
package storage
