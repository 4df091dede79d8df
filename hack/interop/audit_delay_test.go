//go:build interop

package interop

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// guaranteedDelay is how long a reader may wait for a record after its member exits. See docs/guarantees.md.
const guaranteedDelay = 15 * time.Second

// kafkajsWithSettings has the settings of "kafkajs" in docs/clients.md, except for requestTimeout.
var kafkajsWithSettings = library{
	name: "kafkajs, with the settings for groups",
	run: program{
		"env", "CLIENT_SETTINGS=retry.retries=10 retry.maxRetryTime=300 metadataMaxAge=1000 maxWaitTimeInMs=500 sessionTimeout=6000 heartbeatInterval=1000",
		"node", "clients/audit.js", "kafkajs",
	},
	needsGroup: true,
}

// disturbances are the times at which the audit resets or pauses the timer of a consumer's wait.
type disturbances struct {
	changes []time.Time // in order: a member has exited, or the leadership has moved
	pauses  []interval  // the applications did not poll
}

// checkDelays checks guaranteedDelay for each consumer that never has to wait for another member of its group.
func (a *audit) checkDelays(reported []stream, p auditPlan) {
	a.t.Helper()
	acknowledged := acknowledgments(reported, interval{to: time.Now()})
	leaderStaysAway := slices.ContainsFunc(p.outages, func(o outage) bool { return o.of == theLeader && !o.brief })
	var longest time.Duration
	for _, s := range reported {
		if !s.readsAlone || (leaderStaysAway && strings.HasPrefix(s.app.name, "kafkajs")) { // the guarantee excludes that
			continue
		}
		delay, e := a.longestDelay(s.entries, acknowledged)
		if delay > guaranteedDelay {
			a.t.Errorf("%s waited %.1f s for offset %d, until %s, want at most %s. The output of its process ends:\n%s",
				&s, delay.Seconds(), e.offset, e.at.Format(time.TimeOnly), guaranteedDelay, a.lastOutput(s.app))
		}
		longest = max(longest, delay)
	}
	a.t.Logf("the longest wait for an acknowledged record took %.1f s", longest.Seconds())
}

// acknowledgments returns the times of the successful writes in an interval, by key.
func acknowledgments(streams []stream, during interval) map[string]time.Time {
	times := map[string]time.Time{}
	for _, s := range streams {
		for _, e := range s.entries {
			if s.role == writing && e.at.After(during.from) && e.at.Before(during.to) {
				times[e.key] = e.at
			}
		}
	}
	return times
}

// longestDelay returns the longest undisturbed wait for an acknowledged record, and that record. The consumer's start does not count.
func (d disturbances) longestDelay(received []entry, acknowledged map[string]time.Time) (longest time.Duration, record entry) {
	next := int64(0)
	for _, e := range received {
		if e.offset < next { // a group has resumed at its last commit
			continue
		}
		next = e.offset + 1

		if from := acknowledged[e.key]; from.After(received[0].at) {
			if delay := d.longestPart(interval{from: from, to: e.at}); delay > longest {
				longest, record = delay, e
			}
		}
	}
	return longest, record
}

func (d disturbances) longestPart(wait interval) (longest time.Duration) {
	for _, pause := range d.pauses {
		if wait.from.Before(pause.to) && wait.to.After(pause.from) {
			longest, wait.from = max(longest, pause.from.Sub(wait.from)), pause.to
		}
	}
	for _, at := range d.changes {
		if at.After(wait.from) && at.Before(wait.to) {
			longest, wait.from = max(longest, at.Sub(wait.from)), at
		}
	}
	return max(longest, wait.to.Sub(wait.from))
}

func TestAuditMeasuresUndisturbedWaits(t *testing.T) {
	second := func(n int64) time.Time { return time.Unix(n, 0) }
	acknowledged := map[string]time.Time{"old": second(0), "new": second(110)}
	received := []entry{
		{key: "old", offset: 1, at: second(100)},
		{key: "new", offset: 2, at: second(130)},
		{key: "new", offset: 2, at: second(200)},
	}

	for want, d := range map[time.Duration]disturbances{
		20 * time.Second: {changes: []time.Time{second(105), second(135)}},
		16 * time.Second: {changes: []time.Time{second(126)}},
		12 * time.Second: {changes: []time.Time{second(118)}},
		3 * time.Second:  {pauses: []interval{{from: second(111), to: second(127)}}},
	} {
		if got, _ := d.longestDelay(received, acknowledged); got != want {
			t.Errorf("with %+v, the delay is %s, want %s", d, got, want)
		}
	}
}
