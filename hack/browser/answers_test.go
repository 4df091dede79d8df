package browser

import (
	"fmt"
	"strings"
	"testing"
)

// These tests give the page answers that a real quorum produces only slowly, or only for a moment.

// leading is the answer of a leader with one observer.
func leading(uptimeSeconds, highWatermark int) string {
	return fmt.Sprintf(`{"nodeID": 0, "members": [{"nodeID": 0, "status": {
		"nodeID": 0, "role": "Leader", "epoch": 1, "uptimeMs": %d, "highWatermark": %[2]d, "fetchTimeoutMs": 2000, "disk": {},
		"voters": [{"nodeID": 0, "logEndOffset": %[2]d, "endpoints": [{"name": "CLIENT", "host": "q-0", "port": 9092}]}],
		"observers": [{"nodeID": 1000, "lag": 0, "lastFetchMs": 0}]}}]}`, 1000*uptimeSeconds, highWatermark)
}

// paused opens a page that shows only the answers which the test gives it.
func paused(t *testing.T) tab {
	t.Helper()
	page := showing(t, leading(0, 0))
	page.until(`document.querySelector("#leader").textContent === "node 0"`)
	page.click("#pause")
	return page
}

// give shows an answer at a time of the page's clock.
func (b tab) give(seconds int, answer string) {
	b.t.Helper()
	value(b, fmt.Sprintf(`show(%s, %[2]d), drawGraph(%[2]d), ""`, answer, 4e12+1000*int64(seconds)))
}

func (b tab) want(selector string, parts ...string) {
	b.t.Helper()
	for _, part := range parts {
		if got := b.text(selector); !strings.Contains(got, part) {
			b.t.Errorf("%s shows %q, want %q in it", selector, got, part)
		}
	}
}

func TestTheRateAndItsGraphShowOnlyWhatWasMeasured(t *testing.T) {
	const leaderless = `{"nodeID": 0, "members": [{"nodeID": 0, "status": {"nodeID": 0, "role": "Prospective", "epoch": 1, "disk": {}}}]}`
	page := paused(t)
	for _, step := range []struct {
		seconds           int
		answer            string
		rate, peak, parts string
	}{
		{seconds: 10, answer: leading(10, 0), rate: "–", peak: "not known", parts: "0"},
		{seconds: 11, answer: leading(11, 900), rate: "900", peak: "at most 900", parts: "1"},
		{seconds: 12, answer: leading(11, 900), rate: "900", peak: "at most 900", parts: "1"}, // from the member's cache
		{seconds: 13, answer: leading(13, 1000), rate: "50", peak: "at most 900", parts: "1"},
		{seconds: 14, answer: leaderless, rate: "–", peak: "at most 900", parts: "1"},
		{seconds: 15, answer: leading(15, 1000), rate: "–", peak: "at most 900", parts: "1"},
		{seconds: 16, answer: leading(16, 1020), rate: "20", peak: "at most 900", parts: "2"},
		{seconds: 46, answer: leading(46, 900_000), rate: "–", peak: "at most 900", parts: "2"},
		{seconds: 47, answer: leading(47, 900_007), rate: "7", peak: "at most 900", parts: "3"},
		{seconds: 150, answer: leading(150, 900_007), rate: "–", peak: "at most 7", parts: "1"},
	} {
		page.give(step.seconds, step.answer)
		_, peak, _ := strings.Cut(page.text("#caption"), ": ")
		rate, parts := page.text("#rate"), value(page, "String"+graphParts)
		if rate != step.rate || peak != step.peak || parts != step.parts {
			t.Errorf("at %d s the rate is %s, and the graph has %s parts and says %q; want %s, %s and %q",
				step.seconds, rate, parts, peak, step.rate, step.parts, step.peak)
		}
	}
}

func TestAnObserverShowsItselfWithoutALeader(t *testing.T) {
	page := paused(t)
	page.give(1, `{"nodeID": 1000, "members": [
		{"nodeID": 0, "status": {"nodeID": 0, "role": "Prospective", "epoch": 1, "disk": {}}},
		{"nodeID": 1000, "status": {"nodeID": 1000, "role": "Follower", "epoch": 1, "logEndOffset": 42, "disk": {},
			"leader": {"nodeID": 1, "epoch": 1}, "lastLeaderContactMs": 9000, "fetchTimeoutMs": 2000,
			"voters": [{"nodeID": 0, "lastFetchMs": -1}, {"nodeID": 1, "lastFetchMs": -1}, {"nodeID": 2, "lastFetchMs": -1}]}},
		{"nodeID": 1, "error": "refused"}, {"nodeID": 2, "error": "refused"}]}`)
	page.want("#observers", "node 1000", "Observer", "offset 42")
	page.want("#leader", "none")
	page.want("#notice", "There is no leader among the members that respond")
	if value(page, `String(document.querySelector("#observers-note").hidden)`) != "false" {
		t.Error("the page does not say that it may lack observers")
	}
}

func TestFollowersDoNotMakeALeaderOfAVoterThatHasResigned(t *testing.T) {
	page := paused(t)
	page.give(1, `{"nodeID": 0, "members": [
		{"nodeID": 0, "status": {"nodeID": 0, "role": "Resigned", "epoch": 1, "disk": {}, "voters": [{"nodeID": 0}, {"nodeID": 1}]}},
		{"nodeID": 1, "status": {"nodeID": 1, "role": "Follower", "epoch": 1, "disk": {},
			"leader": {"nodeID": 0, "epoch": 1}, "lastLeaderContactMs": 10, "fetchTimeoutMs": 2000}}]}`)
	page.want("#notice", "There is no leader, so appends fail.")
}

func TestTheFiguresOfASilentMemberAreDimmedAndNotCounted(t *testing.T) {
	page := paused(t)
	page.give(1, `{"nodeID": 0, "members": [{"nodeID": 0, "status": {
		"nodeID": 0, "role": "Leader", "epoch": 1, "fetchTimeoutMs": 2000, "readers": 1, "disk": {},
		"voters": [{"nodeID": 0, "readers": 1}, {"nodeID": 1, "lastFetchMs": -1, "logEndOffset": -1}],
		"observers": [{"nodeID": 1000, "lastFetchMs": 30000, "logEndOffset": 7, "readers": 500}]}}]}`)
	page.want("#voters", "has not fetched from this leader")
	page.want("#observers", "Observer", "has not fetched for 30 s")
	page.want("#observers .old", "offset 7")
	page.want("#observers .readers.old", "500 readers")
	if got := page.text("#readers"); got != "1" {
		t.Errorf("the page counts %s readers, want 1", got)
	}
}

func TestAnAnswerEndsNoSelectionOrClick(t *testing.T) {
	page := paused(t)
	page.click("#voters summary")
	value(page, `getSelection().selectAllChildren(document.querySelectorAll("#voters dd")[4]), ""`)
	value(page, `window.pressed = document.querySelector("#observers b"), ""`)

	page.give(1, leading(1, 77))
	page.want("#voters summary", "offset 77")
	if got, want := value(page, `String(getSelection())`), "CLIENT://q-0:9092"; got != want {
		t.Errorf("the selection is %q, want %q", got, want)
	}
	// A browser drops a click if the element on which it began has left the page.
	if value(page, `String(pressed.isConnected)`) != "true" {
		t.Error("the observer's name was replaced")
	}
}

func TestAnotherProgramOnThePortIsNamed(t *testing.T) {
	page := showing(t, "<html>")
	page.until(`document.querySelector("#notice").textContent.includes("its address returns HTTP 200 without a status")`)
}
