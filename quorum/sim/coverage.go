package sim

// coveragePoint is a situation that a run may reach. Clean seeds prove nothing about a situation that
// they never reach, so TestEverythingHappens requires each of them.
type coveragePoint int

const (
	truncated coveragePoint = iota // a follower truncated its log
	diverging                      // a leader told a follower where their logs diverge
	preVoteRefused
	voteRefused
	votedTwiceAsked    // a second candidate of an epoch was refused by a voter that had voted
	candidateRestarted // a process found its own vote in quorum-state
	leaderRestarted    // a process found itself as leader in quorum-state
	tornTail           // recovery truncated a torn tail
	handoffSucceeded
	handoffAborted
	handoffRefused
	ackedByOldLeader // a former leader acknowledged an append
	barrierAnswered
	barrierRefused // the leader was deposed while a barrier waited
	notAvailable   // a client asked for an offset that is not known to be committed yet
	appendRepeated // a retry found its original in the log
	appendTimedOut // REQUEST_TIMED_OUT
	diedInside     // a process died between two calls on its disk
	fsyncFailed
	stoppedGracefully
	segmentRolled
	belowReserve      // a member's free space is below its reserve
	appendWithoutRoom // an append is rejected because the disk is below its reserve
	flushedTooLate    // an fsync was reported after a truncation
	changeGranted     // a voter was added or removed
	changeRefused
	leaderRemoved // the removed voter was the leader
	ledAsNonVoter // a leader continued after its own removal was appended
	upgraded      // kraft.version went to 1
	setUndone     // a truncation undid a voter set
	snapshotMade
	logCleaned         // the log was deleted up to a snapshot
	snapshotOffered    // a download begins
	downloadDropped    // a download was abandoned
	snapshotInstalled  // a download was installed
	compactedRead      // a client read compacted records
	votedInAgain       // a node that lost its disk is a voter again with its new disk
	keepAliveSent      // a voter sent a keep-alive Fetch during a flush
	noRoomForEpoch     // a member has no space to start an epoch
	votedWithoutRoom   // a member without space to start an epoch voted
	voteNotSynced      // an fsync of quorum-state failed
	upgradeUndone      // a truncation undid a kraft.version upgrade
	ballastReleased    // a write used the ballast's space
	nobodyElectable    // a disk was lost during a voter change, and no remaining log can win an election
	notAuthorized      // a member exited because its leader's name led to a listener that denies access
	rolledBack         // a voter's disk lost records in a rollback
	rotFound           // a running member exited because of a flipped bit
	logQuarantined     // a member replaced its corrupt log with an empty one
	truncatedBesideJob // the log was truncated while a job was between two reads
	coveragePoints     = int(truncatedBesideJob) + 1
)

func (k coveragePoint) String() string {
	return [...]string{
		"log truncated", "diverging logs", "pre-vote refused", "vote refused", "second vote of an epoch refused", "candidate restarted",
		"leader restarted", "torn tail cut", "handoff succeeded", "handoff aborted", "handoff refused",
		"acknowledged by an old leader", "barrier answered", "barrier refused", "offset not available", "retry found its original",
		"append timed out", "died inside a step", "fsync failed", "stopped gracefully", "segment rolled", "below the disk reserve", "append refused by a full disk",
		"flush reported after a truncation",
		"voter change granted", "voter change refused", "leader removed", "led without a vote", "kraft.version raised", "voter set taken back",
		"snapshot made", "log cleaned", "snapshot offered", "download dropped", "snapshot installed", "compacted topic read",
		"voted in again", "keep-alive during a flush", "no space to start an epoch", "voted with a full disk", "fsync of quorum-state failed",
		"kraft.version taken back", "ballast released", "no electable log",
		"exited as not authorized", "disk rolled back", "rot found while running", "log quarantined", "truncated during a job",
	}[k]
}

func (w *world) saw(k coveragePoint) { w.counts.coverage[k]++ }
