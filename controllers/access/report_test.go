package access

import (
	"strings"
	"testing"
)

func TestOnlyAMemberThatRespondsBlamesTheKubelet(t *testing.T) {
	f := Facts{Quorum: "q", Members: []Member{{NodeID: 0, Responds: true}, {NodeID: 1, PollError: "connection refused"}}}
	for late, want := range map[int32]string{0: "check the kubelet", 1: "does not respond to the operator (connection refused)"} {
		if got := (propagation{late: []int32{late}}).waiting(f); !strings.Contains(got, want) {
			t.Errorf("member %d is late: got %q, want %q", late, got, want)
		}
	}
}
