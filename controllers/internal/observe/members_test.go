package observe

import (
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestAVoterThatDoesNotConfirmTheLeaderIsNamed(t *testing.T) {
	for name, change := range map[string]func(*scope, []*status.Member){
		"it does not respond":    func(_ *scope, a []*status.Member) { a[2] = nil },
		"it has lost the leader": func(_ *scope, a []*status.Member) { a[2].Leader = nil },
		"it is an epoch behind":  func(_ *scope, a []*status.Member) { a[2].Leader.Epoch-- },
	} {
		t.Run(name, func(t *testing.T) {
			got := plan.SafeToRestart(trouble(change).Obs)
			if got.Reason != v1alpha1.ReasonQuorumAtStake || !strings.Contains(got.Message, "no confirmation from q-2.") {
				t.Errorf("got %s: %s, want QuorumAtStake because of q-2", got.Reason, got.Message)
			}
		})
	}
}
