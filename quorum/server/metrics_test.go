package server

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
)

var (
	sampleLine = regexp.MustCompile(`^([a-z_]+)(\{([a-z_]+="[^"]*",?)+\})? (NaN|[+-]?[0-9.e+-]+)$`)
	typeLine   = regexp.MustCompile(`^# TYPE ([a-z_]+) (gauge|counter|histogram)$`)
)

// The output is valid Prometheus text, each family is contiguous, and Kafka's metric names are
// present, two of them only on the leader (C-248).
func TestMetricsUseThePrometheusFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		leader := c.leader()
		c.append(c.client(), keyed("k", "v"))
		for _, m := range c.members {
			families, family := map[string]bool{}, ""
			for line := range strings.Lines(c.scrape(m)) {
				line = strings.TrimSuffix(line, "\n")
				if strings.HasPrefix(line, "# HELP ") {
					continue
				}
				if head := typeLine.FindStringSubmatch(line); head != nil {
					if family = head[1]; families[family] {
						t.Errorf("member %d: family %s appears twice", m.ID, family)
					}
					families[family] = true
					continue
				}
				sample := sampleLine.FindStringSubmatch(line)
				if sample == nil || !strings.HasPrefix(sample[1], family) {
					t.Errorf("member %d: line %q in family %s", m.ID, line, family)
				}
			}
			want := []string{
				"current_state", "current_leader", "current_vote", "current_epoch", "high_watermark", "log_end_offset", "log_end_epoch",
				"number_unknown_voter_connections", "number_of_voters", "commit_latency_avg", "commit_latency_max",
				"election_latency_avg", "election_latency_max", "fetch_records_rate", "append_records_rate", "poll_idle_ratio_avg",
			}
			for _, name := range want {
				if !families["kafka_server_raft_metrics_"+name] {
					t.Errorf("member %d: Kafka's metric %s is missing", m.ID, name)
				}
			}
			for _, name := range []string{"kafka_server_raft_metrics_number_of_observers", "kafka_server_raft_metrics_uncommitted_voter_change", "quorum_voter_change_pending", "quorum_replica_lag_offsets"} {
				if families[name] != (m == leader) {
					t.Errorf("member %d, leader is %d: metric %s is there %v", m.ID, leader.ID, name, families[name])
				}
			}
		}
		if got := c.metric(leader, `kafka_server_raft_metrics_current_state{state="leader"}`); got != 1 {
			t.Errorf("the leader's state metric is %v", got)
		}
		if got := c.metric(c.members[3], `kafka_server_raft_metrics_current_state{state="observer"}`); got != 1 {
			t.Errorf("the observer's state metric is %v", got)
		}
		if got := c.metric(leader, "kafka_server_raft_metrics_number_of_observers"); got != 1 {
			t.Errorf("%v observers", got)
		}
	})
}

// listsMetric reports whether the page names a metric in the section for its type.
func listsMetric(page, name, kind string) bool {
	heading := map[string]string{"gauge": "Gauges", "counter": "Counters", "histogram": "Histograms"}[kind]
	if short, ok := strings.CutPrefix(name, "kafka_server_raft_metrics_"); ok && kind == "gauge" {
		heading, name = "Kafka's Raft gauges", short
	}
	_, section, _ := strings.Cut(page, "\n### "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	return strings.Contains(section, "`"+name+"`")
}

// docs/metrics.md names every family.
func TestMetricsAreDocumented(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text, err := os.ReadFile("../../docs/metrics.md")
		if err != nil {
			t.Fatal(err)
		}
		c := newCluster(t, 1, 1, small...)
		c.leader()
		c.rewrite(0) // they have a snapshot
		for _, m := range c.members {
			scraped := c.scrape(m)
			for line := range strings.Lines(scraped) {
				head := typeLine.FindStringSubmatch(strings.TrimSpace(line))
				if head == nil {
					continue
				}
				deprecated := strings.Contains(scraped, "# HELP "+head[1]+" Deprecated:")
				if listed := listsMetric(string(text), head[1], head[2]); listed == deprecated {
					t.Errorf("docs/metrics.md has %s, a %s: %t, want %t", head[1], head[2], listed, !deprecated)
				}
			}
		}
	})
}
