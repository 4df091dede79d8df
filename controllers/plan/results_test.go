package plan

import "testing"

func TestWhichResultsBlockTheDisruptiveAction(t *testing.T) {
	plaintext := func(o *Observation) { o.Security.Plaintext = true }
	evict := EvictPod{"orders-2", "u-2", 2}
	for name, c := range map[string]struct {
		o       Observation
		earlier Action
		result  Result
		next    Action
		admit   bool
	}{
		"a routine action succeeded":          {quiet(), CheckPod{}, Succeeded, evict, true},
		"a routine action failed":             {quiet(), CheckPod{}, Rejected, evict, false},
		"an optional action failed":           {quiet(), ResizeClaim{}, Rejected, evict, true},
		"a voter's Pod failed":                {quiet(), CreateMemberPod{NodeID: 0}, Failed, evict, false},
		"an observer's Pod failed":            {quiet(), CreateMemberPod{NodeID: 1000}, Failed, evict, true},
		"an observer has been added":          {o: quiet(), earlier: CreateClaim{NodeID: 1002}, result: Succeeded, next: evict},
		"or has got its old PVC back":         {o: quiet(), earlier: UnparkClaim{NodeID: 1002}, result: Succeeded, next: evict},
		"an observer's PVC was rejected":      {o: quiet(), earlier: CreateClaim{NodeID: 1002}, result: QuotaExceeded, next: evict, admit: true},
		"a new PDB precedes a voter change":   {quiet(), ApplyShared{Kind: KindBudget}, Succeeded, RemoveVoter{NodeID: 2}, false},
		"a former member's Pod frees quota":   {quiet(), CreateMemberPod{NodeID: 0}, QuotaExceeded, DeletePod{NodeID: 1005}, true},
		"a member's Secret was rejected":      {quiet(), WriteSecrets{Required: true}, Rejected, evict, false},
		"a user's Secret was rejected":        {quiet(), WriteSecrets{}, Rejected, evict, true},
		"plaintext, and Secrets are rejected": {quiet(plaintext), WriteSecrets{Required: true}, Rejected, evict, true},
		"plaintext, and a transient error":    {quiet(plaintext), WriteSecrets{Required: true}, Failed, evict, false},
	} {
		var results Results
		results.Record(c.earlier, c.result)
		if got := results.Admit(c.o, c.next); got != c.admit {
			t.Errorf("%s: admitted %t, want %t", name, got, c.admit)
		}
	}
}
