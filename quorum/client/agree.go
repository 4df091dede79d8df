package client

import (
	"context"
	"slices"
	"sync"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// Look fetches the status of several members concurrently, by their HEALTH addresses. The results are
// in the order of the addresses, and nil for a member that did not respond in time.
func (c *Client) Look(ctx context.Context, addresses []string) []*status.Member {
	views := make([]*status.Member, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			if m, err := c.Status(ctx, address); err == nil {
				views[i] = m
			}
		})
	}
	wg.Wait()
	return views
}

// Agreement is a leader and epoch that a majority of the voters confirms.
type Agreement struct {
	Leader int32 // -1: no leader is confirmed
	Epoch  int32
	By     []int32 // the voters that confirm it, including the leader; sorted
	Voters int     // size of the leader's voter set
}

// Agree determines the leader from the results of Look. It is for monitoring tools that can reach only
// the HEALTH listeners, which need no credentials; with access to CONTROLLER, use DescribeQuorum.
//
// A leader is confirmed if it has committed a record in its epoch, and a majority of its voters,
// including itself, reports it as the leader of that epoch. A partitioned leader is not confirmed,
// because the majority has moved to a newer epoch.
func Agree(views []*status.Member) Agreement {
	none := Agreement{Leader: -1, Epoch: -1}
	var leader *status.Member
	for _, m := range views {
		if m != nil && m.Role == "Leader" && (leader == nil || m.Epoch > leader.Epoch) {
			leader = m
		}
	}
	if leader == nil || !leader.EpochCommitted {
		return none
	}
	a := Agreement{Leader: leader.NodeID, Epoch: leader.Epoch, Voters: len(leader.Voters)}
	for _, m := range views {
		if m == nil || m.ClusterID != leader.ClusterID || !votes(leader, m) || slices.Contains(a.By, m.NodeID) {
			continue
		}
		if m.Epoch > leader.Epoch {
			return none // the leader has been replaced, or is about to be
		}
		if m.Leader != nil && m.Leader.NodeID == leader.NodeID && m.Leader.Epoch == leader.Epoch {
			a.By = append(a.By, m.NodeID)
		}
	}
	if len(a.By) < a.Voters/2+1 {
		return none
	}
	slices.Sort(a.By)
	return a
}

// votes reports whether m is in the leader's voter set with its current directory id.
func votes(leader, m *status.Member) bool {
	return slices.ContainsFunc(leader.Voters, func(v status.Replica) bool {
		return v.NodeID == m.NodeID && (v.DirectoryID == "" || v.DirectoryID == m.DirectoryID)
	})
}
