package controllers

import (
	"context"
	"errors"
	"strings"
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

func TestAPendingClaimNamesAMissingStorageDriver(t *testing.T) {
	event := func(kind, reason, note string, first, last time.Duration) eventsv1.Event {
		return eventsv1.Event{
			Type: kind, Reason: reason, Note: note,
			DeprecatedFirstTimestamp: metav1.NewTime(passTime.Add(-first)), DeprecatedLastTimestamp: metav1.NewTime(passTime.Add(-last)),
		}
	}
	handover := func(age time.Duration) eventsv1.Event {
		return event("Normal", "ExternalProvisioning", "Waiting for the external provisioner 'ebs.csi.aws.com'", age, 0)
	}
	noClass := event("Normal", "FailedBinding", "no storage class is set", time.Hour, 5*time.Minute)
	const missing = "'ebs.csi.aws.com'); install the storage driver of StorageClass gp2"
	for name, c := range map[string]struct {
		events    []eventsv1.Event
		says, not string
	}{
		"the driver is missing":          {events: []eventsv1.Event{handover(2 * time.Minute)}, says: missing, not: "add capacity"},
		"the class was made the default": {events: []eventsv1.Event{noClass, handover(2 * time.Minute)}, says: missing, not: "no storage class"},
		"the driver may still respond":   {events: []eventsv1.Event{noClass, handover(time.Second)}, not: "has no volume"},
		"the driver is slow": {
			events: []eventsv1.Event{handover(2 * time.Minute), event("Normal", "Provisioning", "", time.Minute, time.Minute)}, not: "has no volume",
		},
		"the driver fails": {
			events: []eventsv1.Event{handover(2 * time.Minute), event("Warning", "ProvisioningFailed", "no quota", time.Minute, time.Minute)},
			says:   "no quota", not: "install",
		},
	} {
		s := trouble(forming(corev1.PodPending, corev1.PodSucceeded, corev1.PodSucceeded))
		claim := &s.obs.Claims[0]
		claim.Pending, claim.Class = true, "gp2"
		s.obs.FormatPods[0].Created = passTime.Add(-time.Hour)
		(&MetadataQuorumReconciler{APIReader: &eventReader{events: c.events}}).observeWarnings(t.Context(), s)
		if got := plan.Next(s.obs).Message; !strings.Contains(got, c.says) || strings.Contains(got, c.not) {
			t.Errorf("%s: got %q, want %q and not %q", name, got, c.says, c.not)
		}
	}
}
