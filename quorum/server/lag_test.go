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
