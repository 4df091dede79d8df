package main

import (
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestStatusShowsZoneAndReadersOfEachMember(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{}
	mq.Status.Members = []v1alpha1.MemberStatus{
		{NodeID: 0, Role: v1alpha1.RoleVoter, Lag: -1},
		{NodeID: 1000, Role: v1alpha1.RoleObserver, Pod: "q-1000", Node: "n", Zone: "a", Ready: true, CaughtUp: true, Readers: new(int32(12))},
	}
	var out strings.Builder
	if err := showStatus(&out, mq); err != nil {
		t.Fatal(err)
	}
	const want = "ZONE READY CAUGHT UP LAG READERS MESSAGE 0 Voter - - - no no - - 1000 Observer q-1000 n a yes yes 0 12"
	if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant it to end in %q", &out, want)
	}
}
