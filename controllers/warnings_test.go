package controllers

import (
	"context"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

type eventReader struct {
	client.Reader
	events []eventsv1.Event
	err    error
	reads  int
}

func (r *eventReader) List(_ context.Context, list client.ObjectList, _ ...client.ListOption) error {
	r.reads++
	list.(*eventsv1.EventList).Items = r.events
	return r.err
}

func TestEventsTellWhyAPodDoesNotStart(t *testing.T) {
	mount := eventsv1.Event{Type: "Warning", Reason: "FailedMount", Note: "no such disk", DeprecatedLastTimestamp: metav1.NewTime(passTime.Add(-time.Second))}
	later := func(reason string) eventsv1.Event {
		return eventsv1.Event{Type: "Normal", Reason: reason, EventTime: metav1.NewMicroTime(passTime)}
	}
	for name, c := range map[string]struct {
		api     eventReader
		age     time.Duration
		reads   int
		stalled bool
		says    string
	}{
		"a young Pod is not asked about": {eventReader{events: []eventsv1.Event{mount}}, time.Second, 0, false, "not ready yet"},
		"a warning is told":              {eventReader{events: []eventsv1.Event{mount, later("Scheduled")}}, 2 * time.Minute, 1, false, "FailedMount: no such disk"},
		"it stalls after memberTimeout":  {eventReader{events: []eventsv1.Event{mount}}, 11 * time.Minute, 1, true, "FailedMount: no such disk"},
		"not one that has passed":        {eventReader{events: []eventsv1.Event{later("Pulling"), mount}}, 2 * time.Minute, 1, false, "not ready yet"},
		"without the right":              {eventReader{err: errors.New("forbidden")}, time.Hour, 1, true, "its events may say more"},
	} {
		t.Run(name, func(t *testing.T) {
			r := &MetadataQuorumReconciler{APIReader: &c.api}
			for range 3 {
				s := trouble(func(s *scope, answers []*status.Member) {
					p := &s.obs.Pods[2]
					p.Phase, p.Running, p.Ready, p.Created, answers[2] = corev1.PodPending, false, false, passTime.Add(-c.age), nil
				})
				r.observeWarnings(t.Context(), s)
				expectCondition(t, new(statusOf(s, plan.Next(s.obs), nil)), c.stalled, v1alpha1.ReasonMemberNotReady, c.says)
			}
			if c.api.reads != c.reads {
				t.Errorf("three passes read events %d times, want %d", c.api.reads, c.reads)
			}
		})
	}
}
