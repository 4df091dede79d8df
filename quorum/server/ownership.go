package server

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// The goroutines of a process take turns with its Loop. Between turns the Loop lies in the channel process.idle, and who takes it
// out owns it. A goroutine that posts an event and finds the Loop there runs the event itself: to wake another goroutine for it
// would cost more than most events do. If the Loop is not there, the event waits in the inbox.

// inboxSize bounds the events that wait for the loop. Whoever has one more waits with it and reads nothing meanwhile.
const inboxSize = 1024

// roundSize bounds the events of one turn, after which timers get theirs.
const roundSize = 256

// lateAfter is how late a deadline may be met before it is counted as late: a small part of the timeouts that elect leaders.
const lateAfter = 100 * time.Millisecond

// ownedLoop is the Loop, and what its last owner leaves for the next.
type ownedLoop struct {
	*Loop
	since, due raft.Instant // when the last turn ended, and when the next must begin
	timer      *time.Timer
	timerAt    raft.Instant // when the timer does; not later than due
}

// Post implements Host.
func (p *process) Post(f func(*Loop)) error {
	select {
	case <-p.done: // alone first: with room in the inbox the choice below is a toss
		return errEnded
	default:
	}
	select {
	case p.inbox <- f:
	case <-p.done:
		return errEnded
	}
	p.tryRunLoop()
	return nil
}

// tryRunLoop runs the loop, unless somebody else does. That one looks for more events when it lets go.
func (p *process) tryRunLoop() {
	select {
	case t := <-p.idle:
		defer endOnPanic()
		p.round(t)
		p.release(t)
	default:
	}
}

// endOnPanic lets a panic end the process on whichever goroutine. net/http would recover from it, and the Loop would be lost.
func endOnPanic() {
	if why := recover(); why != nil {
		go panic(fmt.Sprintf("%v\n\n%s", why, debug.Stack()))
		select {}
	}
}

// Queued implements Host.
func (p *process) Queued() int { return len(p.inbox) }

// runLoop takes the turns that nobody else does, until the loop has stopped, failed, or was killed. Then the Loop is the caller's.
func (p *process) runLoop(ctx context.Context, l *Loop) error {
	p.metrics.idle.add(0) // its time begins
	l.Start()
	t := &ownedLoop{Loop: l, timer: time.NewTimer(beatEvery), timerAt: raft.Never}
	defer t.timer.Stop()
	stop := ctx.Done()
	var giveUp <-chan time.Time
	for {
		if over, err := l.Ended(); over {
			l.Publish()
			return err
		}
		p.release(t)
		select {
		case <-p.wanted:
			p.round(<-p.idle)
		case <-t.timer.C:
			p.round(<-p.idle) // what has come already comes first: a late wake-up is no silent leader
			t.timerAt = raft.Never
			l.Tick()
		case <-stop:
			p.round(<-p.idle)
			l.Stop()
			stop, giveUp = nil, time.After(p.cfg.ShutdownTimeout+time.Second)
		case <-giveUp:
			<-p.idle
			if over, err := l.Ended(); over {
				return err
			}
			p.Log.Warn("Stopped without a successor: nobody took the leadership in time", "duration", p.cfg.ShutdownTimeout)
			return nil
		case <-p.Kill:
			<-p.idle
			return ErrKilled
		}
	}
}

// round begins a turn with the events that are there.
func (p *process) round(t *ownedLoop) {
	t.recordWakeup(t.since, t.due)
	for range roundSize {
		if t.fatal != nil {
			return
		}
		select {
		case f := <-p.flushed:
			f(t.Loop)
		case f := <-p.inbox:
			f(t.Loop)
		default:
			return
		}
	}
}

// release ends a turn. What is left to do is for runLoop, so that no connection's goroutine is kept from reading for long.
func (p *process) release(t *ownedLoop) {
	t.Publish()
	t.since, t.due = p.Now(), t.Due()
	if t.due < t.timerAt { // one that rings too early costs less than to set it after each event
		t.timerAt = t.due
		t.timer.Reset(time.Duration(t.due - t.since))
	}
	over, _ := t.Ended()
	p.idle <- t
	if over || len(p.inbox)+len(p.flushed) > 0 {
		select {
		case p.wanted <- struct{}{}:
		default:
		}
	}
}

// recordWakeup notes how long the loop has waited, and whether for longer than it may. A deadline that passed while it worked is late
// as well, but only once.
func (l *Loop) recordWakeup(since, due raft.Instant) {
	now := l.now()
	l.metrics.idle.add(time.Duration(now - since).Seconds())
	if now > due.Add(lateAfter) && due != l.late {
		l.late = due
		l.metrics.lateTicks.Add(1)
	}
}

// rejectPosted takes events until closed, and lets those who ask for something go at once. An event that was handed in as the
// loop ended would else never be looked at: its client would wait for the end of the drain, and a new leader is there.
func (p *process) rejectPosted(l *Loop, closed <-chan struct{}) {
	for {
		select {
		case f := <-p.inbox:
			f(l)
		case <-closed:
			return
		}
	}
}
