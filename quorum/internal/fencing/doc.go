// Package fencing decides whether a process is the member that it claims to be.
//
// Raft assumes that each disk exists once, and that all peers belong to the same quorum. Cloned machines, restored backups
// and copied configuration break both assumptions (ADR 18). This package detects four cases:
//
//   - A voter that starts may be a clone of one that still runs. It probes its peers first, and takes no part in elections
//     until then (clone.go).
//   - A second process may use a running member's node id. The leader rejects the newer process, and followers reject a
//     clone of their leader (sessions.go).
//   - A peer may belong to another quorum with the same cluster id. Members compare the checksum of a committed batch
//     (fingerprint.go).
//   - A static voter's empty directory may be a volume that is not mounted (firststart.go).
//
// The package is pure: it has no clock, network or logger, so quorum/server and quorum/sim drive the same code.
//
// # Contract of the driver
//
// The driver starts the core with raft.Config.HoldElections and creates a Guard. It calls Admit before it passes a peer's
// request to the core, and OnOutcome before it passes an outcome. When Deadline has passed, it probes the addresses that
// StartRound returns, and reports each result to OnProbe. After each of these calls it passes any change of Hold to the
// core, and exits if IsClone is true. Hold is the only way in which a Guard affects the core.
//
// Do not rely on this package: it may change with any release.
package fencing
