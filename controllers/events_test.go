package controllers

import (
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/events"

	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestOnlyAnElectionThatLastsIsAnOutage(t *testing.T) {
	for lasts, want := range map[time.Duration][]string{time.Second: nil, electionGrace: {eventQuorumLost, eventQuorumRestored}} {
		recorder := events.NewFakeRecorder(10)
		r := &MetadataQuorumReconciler{Recorder: recorder} // it has no client: a write would panic
		well := trouble(func(*scope, []*status.Member) {})
		up := statusOf(well, plan.Next(well.obs), nil)
		s := trouble(func(_ *scope, a []*status.Member) { leaderGone(a) })
		s.mq.Status = up
		down := statusOf(s, plan.Next(s.obs), nil)
		r.announceAvailability(s, &up, &down)

		s.mq.Status = down
		s.obs.Now = s.obs.Now.Add(lasts)
		s.mq.Status = statusOf(s, plan.Next(s.obs), nil)
		for range 2 {
			if _, err := r.report(t.Context(), s, plan.Next(s.obs), nil); err != nil {
				t.Fatal(err)
			}
		}
		r.announceAvailability(well, &down, &up)
		var got []string
		for len(recorder.Events) > 0 {
			got = append(got, strings.Fields(<-recorder.Events)[1])
		}
		if !slices.Equal(got, want) {
			t.Errorf("an election of %s causes the events %v, want %v", lasts, got, want)
		}
	}
}
