package schedule

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// network is a fluid model of a link, whose transfers share its rate equally, up to their receivers' own rates. TestDelivery in package
// server has packets and queues. These tests cover what changes in the middle of a delivery.
type network struct {
	link
	now     raft.Instant
	rate    func(elapsed time.Duration) float64 // bytes per second
	waiting []*download
	running []*download
}

type download struct {
	size, got int64
	rate      float64 // its receiver's; 0 is no limit
	transfer  *transfer
}

const (
	tick     = 10 * time.Millisecond
	megabyte = 1_000_000
)

func steady(rate float64) func(time.Duration) float64 {
	return func(time.Duration) float64 { return rate }
}

func (n *network) queue(count int, size int64, rate float64) {
	for range count {
		n.waiting = append(n.waiting, &download{size: size, rate: rate})
	}
}

func (n *network) start(d *download, in lane) {
	d.transfer = n.add(n.now, in)
	d.transfer.begin(int(d.size), func() int64 { return d.got })
	n.running = append(n.running, d)
}

func (n *network) step() {
	n.assignTurns(n.now, largeLane)
	for ; len(n.waiting) > 0 && n.hasRoom(n.now, int(n.waiting[0].size)); n.waiting = n.waiting[1:] {
		n.start(n.waiting[0], largeLane)
	}
	var moving, rest []*download
	for _, d := range n.running {
		if d.transfer.phase != paused {
			moving = append(moving, d)
		}
	}
	for _, d := range moving {
		rate := n.rate(time.Duration(n.now)) / float64(len(moving))
		if d.rate > 0 {
			rate = min(rate, d.rate)
		}
		d.got = min(d.got+int64(rate*tick.Seconds()), d.size)
	}
	n.now = n.now.Add(tick)
	for _, d := range n.running {
		if d.got == d.size {
			n.setPhase(n.now, d.transfer, ended)
		} else {
			rest = append(rest, d)
		}
	}
	n.running = rest
	if time.Duration(n.now)%minRound == 0 {
		n.measure(n.now)
	}
}

// runUntil runs for at most a minute, and returns the time at its end.
func (n *network) runUntil(done func() bool) time.Duration {
	for !done() && time.Duration(n.now) < time.Minute {
		n.step()
	}
	return time.Duration(n.now)
}

func (n *network) hasDelivered() bool {
	return len(n.waiting) == 0 && n.sending[largeLane]+n.paused[largeLane] == 0
}

func TestTurnsFollowADropOfTheRate(t *testing.T) {
	n := &network{rate: steady(1000 * megabyte)}
	n.queue(1000, 2*megabyte, megabyte)
	n.runUntil(func() bool { return n.sending[largeLane] >= 64 })
	n.rate = steady(2 * megabyte)
	dropped := time.Duration(n.now)
	if took := n.runUntil(func() bool { return n.sending[largeLane] <= 4 }) - dropped; took > 3*time.Second {
		t.Errorf("%d transfers still share the link after %v", n.sending[largeLane], took)
	}
}

func TestTurnsFollowARiseOfTheRate(t *testing.T) {
	n := &network{rate: steady(megabyte / 2)}
	n.queue(100, megabyte, megabyte)
	n.runUntil(func() bool { return n.experiments[largeLane].hold == maxHold })
	n.rate = steady(1000 * megabyte)
	rose := time.Duration(n.now)
	if took := n.runUntil(n.hasDelivered) - rose; took > 2*time.Second {
		t.Errorf("the receivers needed %v after the rise, and one alone needs 1s", took)
	}
}

func TestCPULimitDoesNotHoldSlowReceiversBack(t *testing.T) {
	for _, runs := range []time.Duration{10 * time.Millisecond, 50 * time.Millisecond} {
		n := &network{rate: func(elapsed time.Duration) float64 {
			if elapsed%(100*time.Millisecond) >= runs { // throttled for the rest of the period
				return 0
			}
			return 1000 * megabyte
		}}
		n.queue(100, megabyte/5, megabyte)
		alone := time.Duration(float64(200*time.Millisecond) * 0.1 / runs.Seconds())
		if took := n.runUntil(func() bool { return len(n.waiting)+len(n.running) == 0 }); took > alone*3/2+time.Second {
			t.Errorf("running for %v in each period, the receivers needed %v, and one alone %v", runs, took, alone)
		}
	}
}

func TestSlowVoterDoesNotMakeAFreeLinkLookFull(t *testing.T) {
	for _, voterRate := range []float64{megabyte / 10, megabyte, 20 * megabyte} {
		n := &network{rate: steady(1000 * megabyte)}
		n.start(&download{size: 1 << 40, rate: voterRate}, voterLane)
		n.queue(100, megabyte, megabyte)
		if took := n.runUntil(n.hasDelivered); took > 2*time.Second {
			t.Errorf("beside a voter at %.0f bytes/s, the receivers needed %v, and one alone 1s", voterRate, took)
		}
	}
}

func TestReceiversAdvanceWhileVotersFillTheLink(t *testing.T) {
	n := &network{rate: steady(3 * megabyte)}
	voters := []*download{{size: 1 << 40}, {size: 1 << 40}}
	for _, d := range voters {
		n.start(d, voterLane)
	}
	n.queue(10, megabyte, 0)
	took := n.runUntil(n.hasDelivered)
	if !n.hasDelivered() {
		t.Fatalf("%d receivers still wait after %v", len(n.waiting), took)
	}
	if share := float64(voters[0].got+voters[1].got) / (3 * megabyte * took.Seconds()); share < 2.0/3 {
		t.Errorf("the voters got %.2f of the link, want at least two thirds", share)
	}
}

func TestOnlyLargeResponsesBeginWithAMegabyte(t *testing.T) {
	for size, want := range map[int]int{MediumBytes: 4, 100 << 10: 10} {
		var l link
		admitted := 0
		for ; l.hasRoom(0, size); admitted++ {
			l.add(0, laneOf(size))
		}
		if admitted != want {
			t.Errorf("%d responses of %d bytes begin together, want %d", admitted, size, want)
		}
	}
}

func TestLargeResponsesBeginSmallAfterAVoterHasWaited(t *testing.T) {
	const size = 100 << 10
	waited := raft.Instant(0).Add(maxRound)
	for after, want := range map[time.Duration]int{time.Second: 2, slowFor: 10} {
		var l link
		voter := l.add(0, voterLane)
		voter.begin(size, func() int64 { return 0 })
		voter.delivered = func() int64 { return size / 2 }
		l.measure(waited)
		l.setPhase(waited, voter, ended)
		voter.delivered = func() int64 { return size }
		l.measure(waited.Add(maxRound))
		admitted, now := 0, waited.Add(after)
		for ; l.hasRoom(now, size); admitted++ {
			l.add(now, largeLane)
		}
		if admitted != want {
			t.Errorf("%d responses begin together %v after a slow transfer to a voter, want %d", admitted, after, want)
		}
	}
}
