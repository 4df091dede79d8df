package storage

import (
	"regexp"
	"slices"
	"strings"
)

// A user may keep files in a member's directory. So these functions, which decide what may be deleted,
// match whole names.

var (
	// offsetFileName matches segments, checkpoints and Kafka's indexes, also with a temporary suffix.
	offsetFileName = regexp.MustCompile(`^\d{20}(-\d+)*\.(log|checkpoint|index|timeindex|txnindex|snapshot)(\.(tmp|part|deleted))?$`)
	leftoverName   = regexp.MustCompile(`^\d{20}(-\d+)*\.((log|checkpoint)\.tmp|checkpoint\.part|(log|checkpoint|index|timeindex)\.deleted)$`)
	quarantineName = regexp.MustCompile(`.-0` + regexp.QuoteMeta(quarantineSuffix) + `\d+$`)

	// atomicFiles are the small files whose temporary copy is useless after a crash.
	atomicFiles = []string{MetaFile, EpochFile, CommittedFile, LacksFile, PartitionFile, SoleVoterFile}
	otherFiles  = []string{LockFile, StateFile, SpareFile, BallastFile, OpaqueFile}
)

// IsMemberFile reports whether a member, or Kafka before it, writes a file with this name.
func IsMemberFile(name string) bool {
	isSmall := slices.Contains(otherFiles, name) || slices.Contains(atomicFiles, strings.TrimSuffix(name, ".tmp"))
	return isSmall || offsetFileName.MatchString(name)
}

// IsLeftover reports whether name is one of our temporary files (except quorum-state.tmp: see spare.go),
// or one of Kafka's partial snapshots or files renamed for deletion.
func IsLeftover(name string) bool {
	target, temporary := strings.CutSuffix(name, ".tmp")
	return (temporary && slices.Contains(atomicFiles, target)) || leftoverName.MatchString(name)
}

// IsQuarantine reports whether name is that of a quarantine directory.
func IsQuarantine(name string) bool { return quarantineName.MatchString(name) }

// MayBeLogDir reports whether name is that of a log directory of any topic, or of one that a repair creates.
func MayBeLogDir(name string) bool {
	return strings.HasSuffix(strings.TrimSuffix(name, replacementSuffix), "-0") || IsQuarantine(name)
}
