package server

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// PR-37: the wall clock of the leader or of a follower jumps. There is no election, appends continue,
// and no reported age or lag is negative or above an hour.
func TestAgesSurviveWallClockJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		leader := c.leader()
		follower := c.others(leader)[0]
		producer := c.client()
		c.append(producer, keyed("k", "v"))
		before := c.status(leader)
		sane := func(m *testMember, what string, seconds float64) {
			t.Helper()
			if seconds != -1 && (seconds < 0 || seconds > 3600) { // -1: not known
				t.Errorf("member %d, wall clocks off by %v and %v: %s is %v s", m.ID, time.Duration(leader.wall.Load()), time.Duration(follower.wall.Load()), what, seconds)
			}
		}
		for _, jump := range []time.Duration{time.Hour, -time.Hour, 10 * 365 * 24 * time.Hour, 0} {
			for _, off := range []*testMember{leader, follower} {
				off.wall.Store(int64(2 * jump)) // more than the limit of sane
				c.append(producer, keyed("k", "v"))
				for _, m := range c.members {
					ages := 0
					_, metrics := m.Get("/metrics")
					for line := range strings.Lines(metrics) {
						name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
						if family, _, _ := strings.Cut(name, "{"); strings.HasSuffix(family, "_seconds") || strings.HasSuffix(family, "_lag_offsets") {
							seconds, err := strconv.ParseFloat(value, 64)
							if err != nil {
								t.Fatalf("metric %s: %v", line, err)
							}
							sane(m, name, seconds)
							ages++
						}
					}
					if ages == 0 {
						t.Fatalf("member %d has no metric of an age", m.ID)
					}
					s := c.status(m)
					sane(m, "leaderContactMs", max(float64(s.LeaderContactMs)/1000, -1))
					for _, r := range append(s.Voters, s.Observers...) {
						for what, ms := range map[string]int64{"lastFetchMs": r.LastFetchMs, "lastCaughtUpMs": r.LastCaughtUpMs, "lag": r.Lag * 1000} {
							if ms >= 0 {
								sane(m, what, float64(ms)/1000)
							}
						}
					}
				}
				q, err := c.admin().DescribeQuorum(t.Context(), []string{leader.Listeners[config.Controller]})
				if err != nil {
					t.Fatal(err)
				}
				sane(leader, "MaxFollowerLagTimeMs", float64(q.MaxFollowerLagTimeMs)/1000)
			}
		}
		if after := c.status(leader); after.Role != "Leader" || after.Epoch != before.Epoch || after.HighWatermark < before.HighWatermark+8 {
			t.Errorf("%s of epoch %d, high watermark %d; was Leader of %d, at %d", after.Role, after.Epoch, after.HighWatermark, before.Epoch, before.HighWatermark)
		}
	})
}
