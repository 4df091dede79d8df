package main

import (
	"errors"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

func TestAForecastPrintsTheTrialAndWhatIsUnknown(t *testing.T) {
	for want, f := range map[string]forecast{
		"Trial: 20m0s, during which":                  {Trial: "20m0s", WayBack: "old"},
		"Revision: old becomes the previous revision": {WayBack: "old"},
		"Trial: none, because this is a revert":       {Revert: true},
		"Trial: unknown":                              {WayBack: "old", Stalled: true},
		"Leader: unknown":                             {},
	} {
		var out strings.Builder
		if err := f.show(&out); err != nil || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("got %v and this output, want %q in it:\n%s", err, want, &out)
		}
	}
}

func TestTheStatusSaysWhatTheRevisionChanges(t *testing.T) {
	started := new(metav1.Now())
	read := func(name string) (*resources.Stored, error) {
		if name == "hidden" {
			return nil, errors.New("forbidden")
		}
		return &resources.Stored{Image: "image:" + name}, nil
	}
	for want, rollout := range map[string]v1alpha1.RolloutStatus{
		"being updated from revision b to c.\nRevision c changes the image from image:b to image:c.\n": {
			StableRevision: "b", PreviousRevision: "a", StartedAt: started,
		},
		"the previous revision is b.\nRevision c changes the image from image:b to image:c.\n": {
			StableRevision: "c", PreviousRevision: "b", StartedAt: started, CompletedAt: started,
		},
		"the previous revision is hidden. Their differences are unknown: forbidden\n": {StableRevision: "c", PreviousRevision: "hidden"},
	} {
		var out strings.Builder
		mq := &v1alpha1.MetadataQuorum{Status: v1alpha1.MetadataQuorumStatus{Revision: "c", Rollout: &rollout}}
		mq.Spec.AdvertisedAddress = new(v1alpha1.AdvertiseService)
		if err := showStatus(&out, mq, nil, read); err != nil || !strings.HasSuffix(out.String(), want) {
			t.Errorf("got %v and this output, want %q at its end:\n%s", err, want, &out)
		}
	}
}
