package poll

import "github.com/kraft-operator/kraft-operator/quorum/status"

// Values of status.Member.Role.
const (
	RoleLeader   = "Leader"
	RoleFollower = "Follower"
)

// AtDataLimit reports whether a leader accepts only tombstones.
func AtDataLimit(leader *status.Member) bool {
	return leader.Disk.DataLimitBytes > 0 && leader.Disk.DataBytes > leader.Disk.DataLimitBytes
}

// LeaderOf returns the response of the leader with the highest epoch.
func LeaderOf(responses []*status.Member) *status.Member {
	var leader *status.Member
	for _, m := range responses {
		if m.Role == RoleLeader && (leader == nil || m.Epoch > leader.Epoch) {
			leader = m
		}
	}
	return leader
}
