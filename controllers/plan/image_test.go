package plan

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func withRecord(r ImageRecord, ids ...int32) change {
	return claims(func(c *Claim) { c.StableImage = r }, ids...)
}

func TestRecordingTheStableImage(t *testing.T) {
	stable := func(image string) change { return func(o *Observation) { o.StableImage = image } }
	writes := func(r ImageRecord, names ...string) (acts []Action) {
		for _, name := range names {
			acts = append(acts, RecordImage{Claim: name, UID: cmpUID("u-" + name), Record: r})
		}
		return acts
	}
	old := ImageRecord{Image: "a", At: now.AddDate(-1, 0, 0)}
	recent := ImageRecord{Image: "b", At: now.Add(-time.Minute)}
	ahead := ImageRecord{Image: "b", At: now.Add(time.Hour)}
	const ready = v1alpha1.ReasonUpToDate
	run(t, map[string]row{
		"an existing quorum gets records, and stays ready": {
			o: build(3, 1, stable("a")), reason: ready, actions: writes(ImageRecord{Image: "a", At: now}, "c0", "c1", "c2", "c1000"),
		},
		"current records are not written again": {o: build(3, 0, stable("a"), withRecord(old, 0, 1, 2)), reason: ready},
		"an unknown image changes nothing":      {o: build(3, 0, withRecord(old, 0)), reason: ready},
		"an interrupted update of the records is finished": {
			o: build(3, 0, stable("b"), withRecord(recent, 0), withRecord(old, 1, 2)), reason: ready, actions: writes(recent, "c1", "c2"),
		},
		"a revert outdates the record on a parked PVC, whatever the clock says": {
			o:      build(1, 1, stable("a"), withRecord(old, 0), withRecord(ahead, 1000), parked(1000), noPod(1000), want(func(w *Want) { w.Observers = 0 })),
			reason: ready, actions: writes(ImageRecord{Image: "a", At: ahead.At.Add(time.Second)}, "c0"),
		},
		"a paused quorum gets none": {o: quiet(stable("a"), want(func(w *Want) { w.Paused = true })), reason: v1alpha1.ReasonPaused},
	})
}

func TestNewestImageRecordWins(t *testing.T) {
	o := quiet(noIdentity, withRecord(ImageRecord{Image: "a", At: now.Add(-time.Hour)}, 0, 2), withRecord(ImageRecord{Image: "b", At: now}, 1),
		claims(func(c *Claim) {
			c.Parked, c.ClusterID, c.StableImage = true, "another", ImageRecord{Image: "c", At: now.Add(time.Hour)}
		}, 1000))
	if got := RecordedImage(o).Image; got != "b" {
		t.Errorf("the recorded image is %q, want b", got)
	}
}
