package transport

import (
	"sync"
	"time"
)

const (
	// dutySlice is how long a listener works on new connections before it pauses for as long.
	dutySlice = 5 * time.Millisecond
	// pauseMax is one period of a cgroup's CPU quota. It keeps a process that was frozen from pausing for as long again.
	pauseMax = 100 * time.Millisecond
	// stepCost is the least that a step counts for. It stands for the system calls and goroutine switches around the step,
	// which cannot be timed.
	stepCost = 100 * time.Microsecond
	// stallMin is the shortest stall that causes a pause. Timers are this late even on an idle machine.
	stallMin = 5 * time.Millisecond
)

// dutyCycle limits a listener's work on new connections to half of the time. The zero value is ready to use.
//
// Half of the time is far more than a CPU limit of 100m allows: the work would use up each period's quota in 20 ms, and the
// kernel would stop the whole process for the other 80. So the time for which the process stalls during or just after the
// work counts as work too. The pause that follows leaves the next period's quota to peers and open connections. This needs no
// knowledge of the quota, so it also works on a full node, where only the CPU request is left.
type dutyCycle struct {
	mu          sync.Mutex
	paidUntil   time.Time // when the work so far will have been followed by as much idle time
	pausedUntil time.Time
	watchdog    *time.Timer // fires shortly after the latest work; if it is late, the process has stalled
	due         time.Time   // when the watchdog should fire; zero once it has
}

// wait returns when the listener may work. It reports false if cancel is closed first.
func (d *dutyCycle) wait(cancel <-chan struct{}) bool {
	// It waits for only one pause, so that accepting connections and handshakes cannot starve each other.
	pause := d.pause(time.Now())
	if pause <= 0 {
		return true
	}
	select {
	case <-time.After(pause):
		return true
	case <-cancel:
		return false
	}
}

// step waits until the listener may work, and counts one small step.
func (d *dutyCycle) step() {
	d.wait(nil)
	d.charge(time.Now(), 0)
}

// pause returns how long the listener must wait before it works.
func (d *dutyCycle) pause(now time.Time) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noticeStall(now)
	return d.pausedUntil.Sub(now)
}

// charge counts work that took the given time and has just ended.
func (d *dutyCycle) charge(now time.Time, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if began := now.Add(-took); d.paidUntil.Before(began) {
		d.paidUntil = began
	}
	d.owe(now, d.paidUntil.Add(2*max(took, stepCost)).Sub(now))
	d.noticeStall(now)

	const watchFor = 2 * dutySlice // covers the usual pause
	d.due = now.Add(watchFor)
	if d.watchdog == nil {
		d.watchdog = time.AfterFunc(watchFor, func() { d.pause(time.Now()) })
	} else {
		d.watchdog.Reset(watchFor)
	}
}

// noticeStall starts a pause if the watchdog is late. Call with mu held.
func (d *dutyCycle) noticeStall(now time.Time) {
	if d.due.IsZero() || now.Before(d.due) {
		return
	}
	if late := now.Sub(d.due); late >= stallMin {
		d.owe(now, max(late, d.paidUntil.Sub(now)))
	}
	d.due = (time.Time{})
}

// owe sets the idle time that is owed from now on, and starts a pause once that is a whole slice. Call with mu held.
func (d *dutyCycle) owe(now time.Time, idle time.Duration) {
	d.paidUntil = now.Add(min(idle, pauseMax))
	if idle >= dutySlice {
		d.pausedUntil = d.paidUntil
	}
}
