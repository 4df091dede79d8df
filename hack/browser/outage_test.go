package browser

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Expressions about the page.
const (
	isDimmed   = `getComputedStyle(document.querySelector("#data")).opacity < 1 && !document.querySelector("#age").hidden`
	isCurrent  = `getComputedStyle(document.querySelector("#data")).opacity == 1 && document.querySelector("#age").hidden`
	graphParts = `(document.querySelector("#curve path").getAttribute("d").split("M").length - 1)`
)

func TestWithoutALeaderThePageNamesVotersThatDoNotRespond(t *testing.T) {
	binary := build(t)
	for _, fault := range []struct {
		name   string
		signal syscall.Signal
		cause  string
	}{
		{name: "crash", signal: syscall.SIGKILL, cause: "connection refused"},
		{name: "hang", signal: syscall.SIGSTOP, cause: "does not answer in time"},
	} {
		t.Run(fault.name, func(t *testing.T) {
			voters := startVoters(t, binary)
			page := voters[0].open(t)

			voters[1].send(t, fault.signal)
			voters[2].send(t, fault.signal)
			page.until(`document.querySelector("#leader").textContent === "none"`)
			page.until(`/node 1.*node 2/.test(document.querySelector("#notice").textContent)`)

			notice := page.text("#notice")
			for _, want := range []string{"There is no leader", "node 1: " + voters[1].health, "node 2: " + voters[2].health} {
				if !strings.Contains(notice, want) {
					t.Errorf("the notice is %q, want %q in it", notice, want)
				}
			}
			if strings.Count(notice, fault.cause) != 2 || strings.Contains(notice, "node 0") {
				t.Errorf("the notice is %q, want %q for nodes 1 and 2 only", notice, fault.cause)
			}

			for id, want := range []bool{false, true, true} {
				row := page.text(fmt.Sprintf("#voters details:nth-child(%d) summary", id+1))
				if got := strings.Contains(row, "does not respond"); got != want {
					t.Errorf("the row of node %d is %q: says that it does not respond = %t, want %t", id, row, got, want)
				}
			}

			if row := page.text("#voters details:nth-child(1) summary"); !regexp.MustCompile(`offset \d`).MatchString(row) {
				t.Errorf("the row of the running voter is %q, want its own offset", row)
			}

			page.resize(360, 740, "light")
			if width := value(page, `String(document.documentElement.scrollWidth)`); width != "360" {
				t.Errorf("on a phone of 360 pixels the page is %s pixels wide", width)
			}
			page.picture("-" + fault.name)
		})
	}
}

func TestThePageDimsItsFiguresWhileItsMemberIsDown(t *testing.T) {
	binary := build(t)
	for _, fault := range []struct {
		name       string
		begin, end func(*voter, *testing.T)
		notice     string
	}{
		{name: "stopped", begin: (*voter).kill, end: (*voter).start, notice: "This member does not answer: the connection failed."},
		{
			name:   "hanging",
			begin:  func(v *voter, t *testing.T) { v.send(t, syscall.SIGSTOP) },
			end:    func(v *voter, t *testing.T) { v.send(t, syscall.SIGCONT) },
			notice: "This member does not answer within 10 s.",
		},
	} {
		t.Run(fault.name, func(t *testing.T) {
			member := newVoters(t, 1)[0]
			startQuorum(t, binary, "browser", member)
			page := member.open(t)
			page.until(graphParts + ` >= 1`)

			fault.begin(member, t)
			page.until(isDimmed)
			page.until(fmt.Sprintf(`document.querySelector("#notice").textContent === %q`, fault.notice))
			page.until(`/^The figures are ([5-9]|\d\d+) s old/.test(document.querySelector("#age").textContent)`)
			page.picture("-" + fault.name)

			page.resize(360, 400, "light")
			const ageIsInView = `scrollTo(0, 9999), String(scrollY > 100 && document.querySelector("#age").getBoundingClientRect().top >= 0)`
			if value(page, ageIsInView) != "true" {
				t.Error("the age is out of view at the end of the page on a phone")
			}

			fault.end(member, t)
			page.until(isCurrent + ` && document.querySelector("#notice").hidden`)
			page.until(graphParts + ` >= 2`)
		})
	}
}

func TestThePageStartsANewGraphForAnotherQuorumOnItsPort(t *testing.T) {
	binary := build(t)
	first := newVoters(t, 1)[0]
	second := new(*first)
	startQuorum(t, binary, "second", second)
	second.append(t, 5000)
	second.kill(t)

	startQuorum(t, binary, "first", first)
	page := first.open(t)
	page.until(graphParts + ` >= 1`)
	for began := time.Now(); !regexp.MustCompile(`at most [1-9]`).MatchString(page.text("#caption")); {
		if time.Since(began) > time.Minute {
			t.Fatalf("the graph shows no writes: %s", page.text("#caption"))
		}
		first.append(t, 100)
		time.Sleep(200 * time.Millisecond)
	}

	first.kill(t)
	second.start(t)
	page.until(`document.querySelector("#cluster").textContent.includes("second") && document.querySelector("#rate").textContent === "0"`)
	page.until(isCurrent)
	// Its election may have added a few records.
	if caption := page.text("#caption"); !regexp.MustCompile(`at most \d$`).MatchString(caption) {
		t.Errorf("the caption is %q, want a graph without writes", caption)
	}
}

func TestAnotherQuorumOnAVotersPortDoesNotPassForIt(t *testing.T) {
	binary := build(t)
	voters := startVoters(t, binary)
	page := voters[1].open(t)

	voters[0].kill(t)
	stranger := newVoters(t, 1)[0]
	stranger.health = voters[0].health
	startQuorum(t, binary, "stranger", stranger)
	page.until(`document.querySelector("#notice").textContent.includes("node 0: its address leads to node 0 of cluster stranger")`)
	page.until(`["node 1", "node 2"].includes(document.querySelector("#leader").textContent)`)
}

func TestALeaderWithoutAStatusIsNoOutage(t *testing.T) {
	binary := build(t)
	voters := newVoters(t, 3)
	voters[2].health = ""
	startQuorum(t, binary, "browser", voters...)
	page := voters[0].navigate(t)
	page.until(`document.querySelector("#leader").textContent.startsWith("node ")`)
	if page.text("#leader") != "node 2" {
		handOff(t, binary, voters[0].controller, "--to", "2")
	}

	page.until(`document.querySelector("#notice").textContent.startsWith("The leader is node 2, but its status is not known")`)
	for place, want := range map[string]string{"#leader": "node 2", "#rate": "–", "#readers": "–", "#spare": "–"} {
		if got := page.text(place); got != want {
			t.Errorf("%s shows %q, want %q", place, got, want)
		}
	}
	page.picture("-unknown-leader")

	voters[1].kill(t)
	voters[2].kill(t)
	page.until(`document.querySelector("#notice").textContent.startsWith("There is no leader")`)
}

func TestAVoterWithoutAHealthListenerDoesNotCountAsDown(t *testing.T) {
	page := showing(t, `{"nodeID": 0, "members": [
		{"nodeID": 0, "status": {"nodeID": 0, "role": "Prospective", "epoch": 1, "disk": {}, "voters": [
			{"nodeID": 1, "lag": -1, "endpoints": [{"name": "CONTROLLER", "host": "q-1", "port": 9093}]}]}},
		{"nodeID": 1, "error": "it publishes no HEALTH listener"}]}`)
	page.until(`document.querySelector("#leader").textContent === "none"`)

	if row := page.text("#voters summary"); !strings.Contains(row, "progress not known") {
		t.Errorf("the row is %q, want progress not known", row)
	}
}
