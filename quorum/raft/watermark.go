package raft

import "slices"

// quorumValue returns the largest value that a majority of the voters has reached, given one value for
// each voter (Unknown if there is none). It sorts its argument. With 1 voter the result is that
// voter's value; with 2, the lower; with 3, the middle; with 4 or 5, the third largest.
func quorumValue(voters []int64) int64 {
	if len(voters) == 0 {
		return Unknown
	}
	slices.Sort(voters)
	return voters[len(voters)-1-len(voters)/2]
}

// commitPoint returns the new high watermark, which is never below the current one. Records are
// committed when a majority has them on disk together with the first record of the leader's own epoch.
// Records of older epochs never commit without that record (see figure 8 of the Raft paper).
func commitPoint(current, epochStart int64, flushed []int64) int64 {
	if reached := quorumValue(flushed); reached > epochStart && reached > current {
		return reached
	}
	return current
}
