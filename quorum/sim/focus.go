package sim

import "time"

// A focused run has few kinds of faults, injects some of them at changes of state, and also heals at
// such a change. A run checks liveness only once, and a random moment is rarely a difficult one.
// Only half of the runs are focused, because they leave out many kinds of faults.

// focus narrows a plan to one fault that causes elections, and two that leave state behind.
func (p *plan) focus(d dice) {
	p.focused = true
	p.voters = oneOf(d, 3, 3, 3, 3, 5)
	p.observers = oneOf(d, 0, 0, 1)
	p.clients = 2
	p.chaos = d.between(2*time.Second, 6*time.Second)
	p.down = min(p.down, 200*time.Millisecond)
	p.think = max(p.think, 60*time.Millisecond)
	p.bytesPerSecond = 0
	p.table = false
	p.degrades = false
	p.shortenTimeouts()

	p.every = [faultKinds]time.Duration{}
	often := func() time.Duration { return d.between(300*time.Millisecond, 1500*time.Millisecond) }
	p.every[oneOf(d, kill, powerCut, stop, handoff, pause, cutPair, isolate, deafen, crashAtDisk)] = often()
	for range 2 {
		p.every[oneOf(d, bitRot, rollBack, readdress, changeVoters, fullDisk, stop)] = often()
	}

	p.scrubInterval = 0
	if p.every[bitRot] > 0 { // the member finds it soon, and often in bytes that a snapshot covers
		p.scrubInterval = 100 * time.Millisecond
		p.snapshots = drawSnapshots(d)
		p.snapshots.bytes = 1000
	}

	p.misnamed = p.every[readdress] > 0
	p.apart = p.misnamed && d.chance(0.7)
	p.neighbours = false

	p.spares = 0
	p.autoJoin = false
	if p.every[changeVoters] > 0 {
		p.kraftVersion = 1
		p.spares = d.IntN(2)
	}
}

// The probabilities with which a focused run acts on a change of state.
const (
	rareChange   = 0.8
	commonChange = 0.2
)

// onStateChange is called when a member's state has changed in a way that takes more steps to settle.
// A focused run may then inject a fault or, once the fault phase is over, heal.
func (w *world) onStateChange(probability float64) {
	d := w.focusDice
	if !w.plan.focused || !w.chaotic || !d.chance(probability) {
		return
	}
	if w.now >= w.plan.chaos {
		w.healDue = true
		return
	}

	for _, k := range d.Perm(faultKinds) {
		if w.plan.every[k] > 0 {
			w.in(d.about(w.plan.delayMean), func() {
				if w.chaotic && w.injectFault(d, faultKind(k)) {
					w.counts.faults[k]++
				}
			})
			return
		}
	}
}

// awaitStateChange prolongs the faults of a focused run until a change of state.
func (w *world) awaitStateChange() {
	if w.plan.focused {
		w.untilIs(w.now+4*time.Second, func() bool { return w.healDue })
		w.rot.check()
	}
}
