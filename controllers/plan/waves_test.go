package plan

import (
	"slices"
	"testing"
	"time"
)

func TestWhenAWaveTakesAnotherObserver(t *testing.T) {
	eviction, deletion := EvictPod{Pod: "orders-1003", UID: "u-1003", NodeID: 1003}, DeletePod{Pod: "orders-1003", UID: "u-1003", NodeID: 1003}
	for name, c := range map[string]struct {
		changes []change
		want    Action
	}{
		"two of three restart":        {[]change{fresh(1001), terminating(1002)}, eviction},
		"a drain has taken a third":   {[]change{fresh(1001), terminating(1002, 1005)}, nil},
		"the third is on a dead node": {[]change{terminating(1001, 1002), onDeadNode(1005)}, deletion},
		"the canary has not settled":  {[]change{upgrade(0, 1, 2, 1000), fresh(1000)}, nil},
		"a voter has not settled":     {[]change{fresh(0)}, nil},
		"one crashes on the revision": {[]change{fresh(1001), crashed("", 1001)}, nil},
		"one stays unready":           {[]change{unready(1001)}, nil},
		"one stays behind":            {[]change{lagging(2*time.Minute, 1001)}, nil},
		"the Pod of one was rejected": {[]change{noPod(1001), func(o *Observation) { o.Memory.WithoutPod = []int32{1001} }}, nil},
	} {
		o := build(3, 6, append([]change{upgrade(0, 1, 2, 1000, 1001, 1002)}, c.changes...)...)
		o.Want.MaxUnavailable = 3
		if s := Next(o); disruption(s) != c.want {
			t.Errorf("%s: got %#v, want %#v; %s", name, disruption(s), c.want, s.Message)
		}
	}
}

// The voters keep running the old revision, to which a new Pod would fall back if a starting observer counted as a failure.
func TestWavesOfAnObserversOnlyChangeRestartEachObserverOnce(t *testing.T) {
	o := build(3, 6, upgrade(), dnsCached)
	o.Want.MaxUnavailable = 3
	o.Revision.VotersAlike = []string{oldRevision}
	o.Revisions = []OldRevision{{Name: oldRevision, UID: "u-old", Config: "u-config"}}
	f := Predict(o, accepted)
	if !slices.Equal(f.Restarted, []int32{1000, 1001, 1002, 1003, 1004, 1005}) || f.ObserversAtOnce != 3 || f.DrainWait != o.Want.DNSCacheTTL {
		t.Errorf("got %+v, want one restart of each observer, three at once, and a wait for drains", f)
	}
}
