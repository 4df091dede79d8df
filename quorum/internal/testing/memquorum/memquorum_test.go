package memquorum

import (
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
)

func TestQuorumSurvivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := Start(t, Options{Voters: 3, Observers: 1})
		first := q.Leader()
		first.Kill()
		second := q.Leader()
		first.Start()
		q.Leader()
		second.Stop()
		third := q.Leader()
		described, err := (&client.Client{Dial: q.Net.Dial}).DescribeQuorum(t.Context(), q.Addresses(config.Controller))
		if err != nil || second == first || third == second || described.LeaderID != int32(third.ID) {
			t.Errorf("leaders %d, %d, %d; the client sees %+v, %v", first.ID, second.ID, third.ID, described, err)
		}
	})
}
