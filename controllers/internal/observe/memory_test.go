package observe

import (
	"slices"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestQuotaIsRememberedByReason(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{Status: v1alpha1.MetadataQuorumStatus{Members: []v1alpha1.MemberStatus{
		{NodeID: 1000, Reason: v1alpha1.ReasonQuotaExceeded, Message: "any text"},
		{NodeID: 1001, Message: "there is no Pod: a ResourceQuota has refused it"},
		{NodeID: 1002, Message: "there is no Pod"},
	}}}
	if got, want := MemoryOf(mq).OverQuota, []int32{1000}; !slices.Equal(got, want) {
		t.Errorf("over quota: got %v, want %v", got, want)
	}
}
