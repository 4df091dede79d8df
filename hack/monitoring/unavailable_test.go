package monitoring

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestUnavailableAlertWithAndWithoutTheOperator(t *testing.T) {
	member := func(pod string, ready int, contact float64) string {
		labels := fmt.Sprintf(`{namespace="CASE",quorum="q",pod=%q}`, pod)
		return fmt.Sprintf("quorum_ready%s %d\nquorum_leader_contact_seconds%s %g\n", labels, ready, labels, contact)
	}
	operator := func(available int, reason string) string {
		const labels = `namespace="CASE",name="q",type="QuorumAvailable"`
		return fmt.Sprintf("kraft_operator_quorum_condition{%s} %d\nkraft_operator_quorum_condition_reason{%s,reason=%q} 1\n", labels, available, labels, reason)
	}
	cutOff := member("q-1", 0, 90) + member("q-2", 0, -1)
	cases := map[string]struct {
		metrics string
		alerts  int
	}{
		"no leader and no operator":                {metrics: cutOff, alerts: 1},
		"a leader that cannot commit":              {metrics: cutOff + member("q-0", 0, 0), alerts: 1},
		"the operator agrees":                      {metrics: cutOff + operator(0, v1alpha1.ReasonNoLeader), alerts: 1},
		"only the operator is scraped":             {metrics: operator(0, v1alpha1.ReasonNoLeader), alerts: 1},
		"the operator does not look":               {metrics: cutOff + operator(0, v1alpha1.ReasonInvalidSpec), alerts: 1},
		"a single voter":                           {metrics: member("q-0", 1, 0)},
		"the leader is not scraped":                {metrics: member("q-1", 1, 0.2) + member("q-2", 0, 90)},
		"only a member that catches up is scraped": {metrics: member("q-1", 0, 0.2)},
		"only the operator reaches the leader":     {metrics: cutOff + operator(1, v1alpha1.ReasonAvailable)},
		"members stop for a hibernation":           {metrics: cutOff + operator(0, v1alpha1.ReasonHibernated)},
		"a hibernation has left only the backup":   {metrics: member("q-backup", 0, 90)},
	}
	address := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		for name, c := range cases {
			_, _ = io.WriteString(w, strings.ReplaceAll(c.metrics, "CASE", name))
		}
	})
	p := startPrometheus(t, prometheusProgram(t), []job{{Name: "all", HonorLabels: true, Targets: []target{{Targets: []string{address}}}}})
	p.await(t, "the first evaluation", `ALERTS{alertname="KraftQuorumUnavailable"}`)
	for name, c := range cases {
		got := p.query(t, fmt.Sprintf(`ALERTS{alertname="KraftQuorumUnavailable", severity="critical", name="q", namespace=%q}`, name))
		if len(got) != c.alerts {
			t.Errorf("%s: got the alerts %v, want %d", name, got, c.alerts)
		}
	}
}
