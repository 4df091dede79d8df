package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestWhichRequestsTheCompactionLagServes(t *testing.T) {
	for lag, setting := range map[string]string{"300000": "", "0": "min.compaction.lag.ms=0"} {
		t.Run(lag, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, 0, setting)
				m, lags := c.leader(), lag != "0"
				var written []int64
				for _, size := range []int{2 << 20, 1} {
					raw, _ := record.NewBuilder(1, record.None).Append(1, []byte("k"), make([]byte, size)).Build(0, 0)
					p, _ := c.produceRaw(m, raw, -1)
					written = append(written, p.BaseOffset)
				}
				time.Sleep(11 * time.Second) // for an early snapshot

				for filter, wantLog := range map[wire.Filter]bool{
					{Prefix: "k"}: lags,
					{Prefix: "k", Eager: true, Following: true}: lags,
					{Prefix: "k", Eager: true}:                  false, // a load, also of a released Table
					{Eager: true}:                               false,
				} {
					if _, scan := c.filteredFetch(m, written[0], -1, filter); (scan.SnapshotEnd == 0) != wantLog {
						t.Errorf("%+v got %+v, want the log: %v", filter, scan, wantLog)
					}
				}
				if got := c.listOffset(m, 1).Offset; (got == written[0]) != lags {
					t.Errorf("a search by time found offset %d of %v", got, written)
				}
				described := mustAsk[*kmsg.DescribeConfigsResponse](c, m, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
					{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"min.compaction.lag.ms"}},
				}})
				if got := described.Resources[0].Configs; len(got) != 1 || *got[0].Value != lag {
					t.Errorf("DescribeConfigs has %+v, want %s", got, lag)
				}
			})
		})
	}
}

func TestMemberReportsAShortenedHistoryUntilTheLagIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0, "metadata.log.max.snapshot.interval.ms=1000", "min.compaction.lag.ms=20000")
		m, disk := c.leader(), newTightDisk(c.disk)
		c.stop(m)
		m.Disk = disk
		c.start(m)
		tight := c.status(c.leader()).Disk.ReserveBytes + 20<<20

		for _, step := range []struct {
			name     string
			free     int64
			idle     bool
			gauge    float64
			warnings int
		}{
			{name: "a snapshot with space", free: 1 << 40},
			{name: "one without", free: tight, gauge: 1, warnings: 1},
			{name: "a pause without space", free: tight, idle: true, gauge: 1, warnings: 1},
			{name: "another snapshot", free: tight, gauge: 1, warnings: 1},
			{name: "a snapshot with new space", free: 1 << 40, warnings: 1},
			{name: "a second shortage", free: tight, gauge: 1, warnings: 2},
			{name: "a pause with space", free: 1 << 40, idle: true, warnings: 2},
		} {
			disk.free.Store(step.free)
			if step.idle {
				time.Sleep(20 * time.Second)
			} else if p, _ := c.produceRaw(m, build(t, -1, -1, -1, 1), -1); p.ErrorCode != 0 {
				t.Fatalf("%s: %v", step.name, code(p.ErrorCode))
			}
			time.Sleep(3 * time.Second)

			gauge, warnings := c.metric(m, "quorum_history_shortened"), len(m.logs.with("Ended the compaction lag"))
			if gauge != step.gauge || warnings != step.warnings {
				t.Errorf("after %s the gauge is %v with %d warnings, want %v with %d", step.name, gauge, warnings, step.gauge, step.warnings)
			}
		}
	})
}
