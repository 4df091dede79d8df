package group

import "github.com/kraft-operator/kraft-operator/quorum/raft"

// Kafka's error codes for group requests.
const (
	OffsetMetadataTooLarge    raft.ErrorCode = 12
	NotCoordinator            raft.ErrorCode = 16
	IllegalGeneration         raft.ErrorCode = 22
	InconsistentGroupProtocol raft.ErrorCode = 23
	InvalidGroupID            raft.ErrorCode = 24
	UnknownMemberID           raft.ErrorCode = 25
	InvalidSessionTimeout     raft.ErrorCode = 26
	RebalanceInProgress       raft.ErrorCode = 27
	InvalidCommitOffsetSize   raft.ErrorCode = 28
	NonEmptyGroup             raft.ErrorCode = 68
	GroupIDNotFound           raft.ErrorCode = 69
	MemberIDRequired          raft.ErrorCode = 79
	GroupMaxSizeReached       raft.ErrorCode = 81
	FencedInstanceID          raft.ErrorCode = 82
	GroupSubscribedToTopic    raft.ErrorCode = 86
	FencedMemberEpoch         raft.ErrorCode = 110
	UnreleasedInstanceID      raft.ErrorCode = 111
	UnsupportedAssignor       raft.ErrorCode = 112
	StaleMemberEpoch          raft.ErrorCode = 113
	InvalidRegularExpression  raft.ErrorCode = 128
)
