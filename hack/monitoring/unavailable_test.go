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
	condition := func(name, status, reason string) string {
		labels := fmt.Sprintf(`namespace="CASE",name="q",type=%q`, name)
		value := 0
		if status == "True" {
			value = 1
		}
		return fmt.Sprintf("kraft_operator_quorum_condition{%s} %d\n", labels, value) +
			fmt.Sprintf("kraft_operator_quorum_condition_reason{%s,status=%q,reason=%q} 1\n", labels, status, reason)
	}
	operator := func(status, reason string) string {
		return condition(v1alpha1.ConditionQuorumAvailable, status, reason) + condition(v1alpha1.ConditionReady, status, reason)
	}
	unknown := operator("Unknown", v1alpha1.ReasonNoLeader)
	healthy := member("q-0", 1, 0) + member("q-1", 1, 0.2)
	cutOff := member("q-1", 0, 90) + member("q-2", 0, -1)
	cases := map[string]struct {
		metrics string
		alerts  int
	}{
		"no leader and no operator":                {metrics: cutOff, alerts: 1},
		"a leader that cannot commit":              {metrics: cutOff + member("q-0", 0, 0), alerts: 1},
		"the operator agrees":                      {metrics: cutOff + operator("False", v1alpha1.ReasonNoLeader), alerts: 1},
		"only the operator is scraped":             {metrics: operator("False", v1alpha1.ReasonNoLeader), alerts: 1},
		"the operator does not look":               {metrics: cutOff + operator("Unknown", v1alpha1.ReasonInvalidSpec), alerts: 1},
		"a single voter":                           {metrics: member("q-0", 1, 0)},
		"the leader is not scraped":                {metrics: member("q-1", 1, 0.2) + member("q-2", 0, 90)},
		"only a member that catches up is scraped": {metrics: member("q-1", 0, 0.2)},
		"only the operator reaches the leader":     {metrics: cutOff + operator("True", v1alpha1.ReasonAvailable)},
		"members stop for a hibernation":           {metrics: cutOff + operator("False", v1alpha1.ReasonHibernated)},
		"a hibernation has left only the backup":   {metrics: member("q-backup", 0, 90)},

		"unreachable and healthy":             {metrics: unknown + healthy},
		"unreachable followers":               {metrics: operator("Unknown", v1alpha1.ReasonLeaderNotConfirmed) + healthy},
		"unreachable and down":                {metrics: unknown + cutOff, alerts: 1},
		"unreachable and not scraped":         {metrics: unknown, alerts: 1},
		"unreachable, with a ready backup":    {metrics: unknown + member("q-backup", 1, 0.2), alerts: 1},
		"unreachable beside a healthy quorum": {metrics: unknown + strings.ReplaceAll(healthy, `"q`, `"other`), alerts: 1},
		"a ready leader with a full disk":     {metrics: operator("False", v1alpha1.ReasonDiskFull) + healthy, alerts: 1},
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
	p.await(t, "the warning", `ALERTS{alertname="KraftQuorumNotReady", severity="warning", namespace="unreachable and healthy"}`)
}
