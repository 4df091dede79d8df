package server

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// The Loop has no goroutine of its own. While it is idle it sits in the channel process.idle, and the
// goroutine that takes it out owns it. A goroutine that posts an event and finds the Loop idle runs
// the event itself, because waking another goroutine costs more than most events. Otherwise the event
// waits in the inbox.

// inboxSize limits the events that wait for the loop. When the inbox is full, Post blocks and its
// caller stops reading from the network.
const inboxSize = 1024

// roundSize limits the events that one call of round handles, so that timers are not starved.
const roundSize = 256

// lateAfter is the delay after which a timer counts as late. It is a small fraction of the election
// timeouts.
const lateAfter = 100 * time.Millisecond

// ownedLoop is the Loop plus the timer state that passes from one owner to the next.
type ownedLoop struct {
	*Loop
	since, due raft.Instant // when the last round ended, and when the next must begin
	timer      *time.Timer
	timerAt    raft.Instant // when the timer fires; never later than due
}

// Post implements Host.
func (p *process) Post(f func(*Loop)) error {
	select {
	// Check p.done first. If the inbox also has space, the select below would choose at random.
	case <-p.done:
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

// tryRunLoop runs the loop if it is idle. If it is busy, nothing is lost: the goroutine that owns the
// loop checks for new events in release.
func (p *process) tryRunLoop() {
	select {
	case t := <-p.idle:
		defer endOnPanic()
		p.round(t)
		p.release(t)
	default:
	}
}

// endOnPanic makes a panic terminate the process on any goroutine. net/http would otherwise recover
// from it, and the Loop would never be released.
func endOnPanic() {
	if why := recover(); why != nil {
		go panic(fmt.Sprintf("%v\n\n%s", why, debug.Stack()))
		select {}
	}
}

// Queued implements Host.
func (p *process) Queued() int { return len(p.inbox) }

// runLoop handles timers, and the events that other goroutines left in the inbox, until the loop
// stops, fails or is killed. When it returns, the caller owns the Loop.
func (p *process) runLoop(ctx context.Context, l *Loop) error {
	p.metrics.Idle.Add(0) // starts the measurement window
	l.Start()
	t := &ownedLoop{Loop: l, due: raft.Never, timer: time.NewTimer(beatEvery), timerAt: raft.Never}
	defer t.timer.Stop()
	stop := ctx.Done()
	var giveUp <-chan time.Time
	for {
		if over, err := l.Ended(); over {
			l.Publish()
			return err
		}
		timeout, shutsDown := l.replica.ShutdownTimeout()
		if giveUp == nil && shutsDown {
			giveUp = time.After(timeout + time.Second)
		}
		p.release(t)
		select {
		case <-p.wanted:
			p.round(<-p.idle)
		case <-t.timer.C:
			p.round(<-p.idle) // handle queued events first, so that a late wake-up is not mistaken for a silent leader
			t.timerAt = raft.Never
			l.Tick()
		case <-stop:
			p.round(<-p.idle)
			l.Stop()
			stop = nil
		case <-giveUp:
			<-p.idle
			if over, err := l.Ended(); over {
				return err
			}
			p.Log.Warn("Stopped without a successor: no voter took over the leadership in time", "duration", timeout)
			return nil
		case <-p.Kill:
			<-p.idle
			return ErrKilled
		}
	}
}

// round handles the events that are queued.
func (p *process) round(t *ownedLoop) {
	now := p.Now()
	t.metrics.Idle.Add(time.Duration(now - t.since).Seconds())
	t.countIfLate(now, t.due)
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

// release gives up ownership of the Loop. Remaining events are left to runLoop, so that a connection's
// goroutine soon returns to reading.
func (p *process) release(t *ownedLoop) {
	t.Publish()
	t.since = p.Now()
	t.countIfLate(t.since, t.due) // the events may have moved the deadline that passed while they ran
	t.due = t.Due()
	// Reset the timer only if it would fire too late. Letting it fire too early is cheaper than resetting
	// it after every event.
	if t.due < t.timerAt {
		t.timerAt = t.due
		t.timer.Reset(max(time.Duration(t.due-t.since), time.Nanosecond)) // never due at once: see memnet.wakeAfter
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

// countIfLate counts a missed deadline. The loop calls it before and after it handles events, so that
// it notices a stall whether it was idle or busy. Each deadline is counted once.
func (l *Loop) countIfLate(now, due raft.Instant) {
	if now > due.Add(lateAfter) && due != l.late {
		l.late = due
		l.metrics.LateTicks.Add(1)
	}
}

// rejectPosted runs the functions left in the inbox until the channel closed is closed. The loop has
// ended, so each of them drops its request. Otherwise the client of a request that was posted as the
// loop ended would wait for drainTimeout instead of moving to the new leader.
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
