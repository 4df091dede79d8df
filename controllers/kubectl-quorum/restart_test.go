package main

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// lateOperator serves a quorum whose status reaches generation 2 at a given time.
type lateOperator struct {
	client.Client
	reports time.Time
}

func (o lateOperator) Get(_ context.Context, _ client.ObjectKey, obj client.Object, _ ...client.GetOption) error {
	s := &obj.(*v1alpha1.MetadataQuorum).Status
	s.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: v1alpha1.ReasonNoLeader, Message: "an earlier obstacle"}}
	if time.Now().After(o.reports) {
		s.ObservedGeneration, s.Conditions[0].Message = 2, "the node is cordoned"
	}
	return nil
}

func TestRestartShowsOnlyAReportOnItsOwnRequest(t *testing.T) {
	for delay, want := range map[time.Duration]string{time.Second: "NoLeader: the node is cordoned", time.Hour: "check that it is running"} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			c := &cluster{Client: lateOperator{reports: time.Now().Add(delay)}, out: &out}
			c.showResponse(t.Context(), &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Generation: 2}})
			if !strings.Contains(out.String(), want) {
				t.Errorf("got %q, want %q", &out, want)
			}
		})
	}
}
