package plan

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file gives the model faults whose symptom says nothing about their cause.

const crashLoop = "CrashLoopBackOff"

// symptoms are what a failing Pod shows. One with a hanging init container shows nothing.
var symptoms = []string{
	"ImagePullBackOff", corev1.PodReasonUnschedulable, "FailedMount", "CreateContainerConfigError", crashLoop, "",
}

// crashSymptoms are what a container shows between its crashes. A kubelet may leave it Terminated,
// and that is no problem to package observe if the exit code is 0.
var crashSymptoms = []string{crashLoop, crashLoop, "Error", ""}

const defaultBackoffMax = 5 * time.Minute

// opaqueFaults affect only Pods that have not started yet.
type opaqueFaults struct {
	revisions map[string]string // the symptom of each revision that fails for all members
	members   map[int32]string  // the symptom of each member that fails with all revisions
	// placements is equal for revisions with the same scheduling requirements.
	placements map[string]string

	startTakes time.Duration // is added to the start of each Pod
	startShows string        // the symptom of that slow start
	runsFor    time.Duration // how long a process in a crash loop runs
	backoffMax time.Duration // the kubelet's maxContainerRestartPeriod
	crashShows string        // one of crashSymptoms
}

func newOpaqueFaults() *opaqueFaults {
	return &opaqueFaults{
		revisions: map[string]string{}, members: map[int32]string{}, placements: map[string]string{},
		runsFor: 4 * time.Second, backoffMax: defaultBackoffMax, crashShows: crashLoop,
	}
}

func (f *opaqueFaults) works(revision string) bool {
	_, fails := f.revisions[revision]
	return revision != "" && !fails
}

func (f *opaqueFaults) symptomOf(p *modelPod) (symptom string, fails bool) {
	if symptom, fails = f.members[p.NodeID]; fails {
		return symptom, true
	}
	symptom, fails = f.revisions[p.Revision]
	return symptom, fails
}

// disturbs applies the faults to a Pod, and reports whether the kubelet must leave it as it is.
func (f *opaqueFaults) disturbs(p *modelPod, now time.Time) bool {
	switch {
	case f == nil:
		return false
	case p.Phase == corev1.PodPending:
		return f.keepsPending(p, now.Sub(p.Created))
	case !p.keepsCrashing:
		return false
	}

	backoff := min(10*time.Second<<min(p.Restarts, 5), f.backoffMax)
	switch {
	case p.Running && now.Sub(p.Started) >= f.runsFor:
		p.Running, p.Ready = false, false
		p.crashed, p.Started = now, time.Time{}
		p.Problem = f.crashShows
	case !p.Running && now.Sub(p.crashed) >= backoff:
		p.Restarts++
		return false
	}
	return true
}

func (f *opaqueFaults) keepsPending(p *modelPod, age time.Duration) bool {
	symptom, fails := f.symptomOf(p)
	p.keepsCrashing = symptom == crashLoop
	switch {
	case age < f.startTakes && symptom != corev1.PodReasonUnschedulable:
		symptom = f.startShows
	case !fails, p.keepsCrashing:
		p.Problem = ""
		return false
	}

	p.Node, p.Problem = "n", symptom
	switch {
	case symptom == corev1.PodReasonUnschedulable:
		p.Node = ""
	case symptom == "FailedMount" && age < problemGrace: // the operator reads no events until then
		p.Problem = ""
	}
	return true
}

// observePlacement compares the revisions' scheduling requirements as package observe does.
func (f *opaqueFaults) observePlacement(o *Observation) {
	if f == nil {
		return
	}

	isAlike := func(revision string) bool {
		return revision != "" && revision != o.Revision.Name && f.placements[revision] == f.placements[o.Revision.Name]
	}
	placedAlike := func(pool string) bool {
		placed, onlyWanted := false, true
		for _, p := range o.Pods {
			if p.Node == "" || v1alpha1.Pool(p.NodeID) != pool {
				continue
			}
			if isAlike(p.Revision) {
				return true
			}
			placed = true
			onlyWanted = onlyWanted && p.Revision == o.Revision.Name
		}
		return placed && onlyWanted
	}
	o.Revision.PlacedAlike = placedAlike(v1alpha1.PoolObservers)
	o.Revision.VotersPlacedAlike = placedAlike(v1alpha1.PoolVoters) || slices.ContainsFunc(o.Claims, func(c Claim) bool {
		isLost := slices.Contains(o.Memory.Voters, c.NodeID) && o.pod(c.NodeID) == nil
		return isLost && isAlike(o.Memory.PodRevisions[c.Name])
	})

	for _, p := range o.Pods {
		if isAlike(p.Revision) {
			o.Revision.SameQuota = append(o.Revision.SameQuota, p.Revision)
		}
	}
}

// soundMajority reports whether a majority of the voters runs, and will not crash.
func (m *model) soundMajority() bool {
	keepsCrashing := func(id int32) bool { return m.pods[id].keepsCrashing }
	return len(slices.DeleteFunc(m.liveVoters(), keepsCrashing)) >= m.majority()
}

// checkBadRevisionSpreads requires that no voter gets a bad revision with which another is seen to
// fail. A Pod's first run counts as success. While no majority runs, a requested restart lifts that
// rule, and so does a third voter that is down with an older revision.
func (m *model) checkBadRevisionSpreads(a CreateMemberPod) {
	votes := slices.ContainsFunc(m.voters(), func(e entry) bool { return e.id == a.NodeID })
	isBad := a.Revision == m.revision && a.Revision != m.update.stable && !m.opaque.works(a.Revision)
	if !votes || !isBad || m.restartIsOrdered() {
		return
	}

	fails, succeeds, olderFails := false, false, false
	for _, e := range m.voters() {
		switch p := m.pods[e.id]; {
		case p == nil || p.Terminating:
		case p.Revision != a.Revision:
			olderFails = olderFails || !p.Running
		case !p.Running:
			fails = fails || p.Node != ""
		case p.Restarts > 0 && m.now.Sub(p.Started) < 20*time.Second:
			fails = true
		default:
			succeeds = true
		}
	}
	if fails && !succeeds && (m.soundMajority() || !olderFails) {
		m.fail("voter %d gets revision %s, with which another fails\n%s", a.NodeID, a.Revision, m)
	}
}

// restartIsOrdered reports whether a restart was requested after a minute without a leader, and the
// operator has seen none since. It does not trust the status for that.
func (m *model) restartIsOrdered() bool {
	requested := m.want.RestartedAt
	return requested.Sub(m.outage.lastConfirmed) >= time.Minute && !requested.After(m.now)
}
