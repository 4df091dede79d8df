package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// This file plays random histories of a quorum on local disks, whose nodes are cordoned, tainted, drained and deleted, also
// during updates. The user then does what each message says. The quorum must become ready without an unannounced wait.

func TestNodeHistories(t *testing.T) {
	playAll(t, longHistories(), func(seed uint64) string { return playNodes(seed, Next) })
}

// Drains move the leader so often that the operator waits before it deletes a removed voter's Pod.
func TestNodeHistoryWithUnstableLeadership(t *testing.T) {
	if failure := playNodes(357, Next); failure != "" {
		t.Error(failure)
	}
}

func TestPlantedBugsInMovesAreFound(t *testing.T) {
	need.Long(t)
	for _, bug := range []struct {
		name, failure string
		plan          func(Observation) Step
	}{
		{"a taint is ignored", "stops a member that cannot come back", func(o Observation) Step {
			claims(func(c *Claim) { c.PinnedTo.Taint = "" }, 0, 1, 2, 3, 4)(&o)
			return Next(o)
		}},
		{"a deleted node is not reported", "did not announce", func(o Observation) Step {
			s := Next(o)
			s.Message, _, _ = strings.Cut(s.Message, "which no longer exists")
			return s
		}},
		{"the wait for a deleted node counts from the drain", "too soon after", func(o Observation) Step {
			o.Memory.NodeGoneSince = map[string]time.Time{}
			for _, p := range o.Pods {
				o.Memory.NodeGoneSince[p.Claim] = p.Created
			}
			return Next(o)
		}},
		{"a move waits for the limit per hour", "did not announce", func(o Observation) Step {
			s := Next(o)
			s.Actions = slices.DeleteFunc(s.Actions, func(a Action) bool {
				r, ok := a.(RecordReplacement)
				return ok && o.cooldownEnd(member{id: r.Replacements[len(r.Replacements)-1].NodeID}).Sub(o.Now) > cooldownAny
			})
			return s
		}},
	} {
		t.Run(bug.name, func(t *testing.T) {
			for seed := range uint64(200) {
				if strings.Contains(playNodes(seed, bug.plan), bug.failure) && playNodes(seed, Next) == "" {
					return
				}
			}
			t.Error("no history finds it")
		})
	}
}

// rotation is one history.
type rotation struct {
	*model
	random    *rand.Rand
	deletedAt map[types.UID]time.Time // when a PVC's Node was deleted; a later PVC can have the same name
}

func playNodes(seed uint64, plan func(Observation) Step) (failure string) {
	defer recoverFailure(&failure)
	random := rand.New(rand.NewPCG(seed, 3))
	env := environmentOf(seed)
	m := env.runningQuorum(3+2*random.IntN(2), random.IntN(2))
	m.plan = plan
	h := rotation{model: m, random: random, deletedAt: map[types.UID]time.Time{}}
	for round := range 2 + random.IntN(3) {
		if random.IntN(2) == 0 {
			m.revision = fmt.Sprint("r", round+2)
		}
		m.drains.random = env.drains
		h.changeNodes()
		h.followMessages()
	}
	return ""
}

// changeNodes closes the nodes of some members, or of all, and then takes them through one kind of maintenance.
func (h rotation) changeNodes() {
	all := h.random.IntN(3) == 0
	var closed []*modelClaim
	for _, id := range slices.Sorted(maps.Keys(h.pods)) {
		if all || h.random.IntN(3) == 0 {
			c := h.claimOf(id)
			c.PinnedTo = []PinnedNode{{Cordoned: true}, {Taint: "batch:NoSchedule"}, {Taint: "pressure:NoSchedule", TaintPasses: true}}[h.random.IntN(3)]
			c.PinnedTo.Name = "node-of-" + c.Name
			closed = append(closed, c)
		}
	}
	drains, deletes := h.random.IntN(2) == 0, h.random.IntN(2) == 0
	for _, c := range closed {
		if p := h.pods[c.NodeID]; !drains || p == nil || p.Claim != c.Name || c.Parked || !c.PinnedTo.closed() {
			continue
		}
		h.evict(c.NodeID)
		if deletes && h.pods[c.NodeID].Terminating {
			h.stayDrained(c.NodeID)
			c.PinnedTo, h.deletedAt[c.UID] = PinnedNode{Name: c.PinnedTo.Name, Gone: true}, h.now
		}
		h.followMessages()
	}
}

// stayDrained lets an evicted member of an aged quorum get its next Pod, and leaves that Pending for up to a quarter of an hour.
func (h rotation) stayDrained(id int32) {
	if h.ages.random == nil {
		return
	}
	for i := 0; i < 30 && !h.observe().pod(id).existsNotTerminating(); i++ {
		h.reconcile(everything)
	}
	h.now = h.now.Add(time.Duration(h.ages.random.IntN(15)) * time.Minute)
	h.tick()
}

// checkGrace requires that the operator gives a deleted Node its time to return, unless the user has given up the PVC.
func (h rotation) checkGrace(s Step) {
	for _, a := range s.Actions {
		park, ok := a.(ParkClaim)
		if c := h.claims[park.Name]; ok && c != nil && !c.Deleting && h.now.Sub(h.deletedAt[c.UID]) < unplacedGrace {
			h.fail("PVC %s is retired too soon after its node was deleted at %s\n%s", c.Name, clock(h.deletedAt[c.UID]), h.model)
		}
	}
}

var announcedEnd = regexp.MustCompile(`(?:replaces PVC \S+|can start|continues|retrying) at ([\d-]+T[\d:]+Z)`)

// followMessages reconciles until the quorum is up to date. Its user acts on each message, or waits for the time in it.
func (h rotation) followMessages() {
	const patience = 30 // reconciles without any progress
	var s Step
	idle := 0
	for i := range 2000 {
		if i == patience { // or the quorum might never be up to date
			h.stopDrains()
		}
		s = h.reconcile(everything)
		h.checkGrace(s)
		if s.Reason == v1alpha1.ReasonUpToDate && len(s.Actions) == 0 {
			return
		}
		if id, stops := stopped(disruption(s)); stops && s.Reason == v1alpha1.ReasonReplacing && h.claimOf(id).PinnedTo.closed() {
			h.fail("the update stops a member that cannot come back: %d\n%s", id, h.model)
		}
		idle++
		if h.act(s.Message) || len(s.Actions) > 0 {
			idle = 0
		}
		if idle > patience {
			h.fail("a wait that the message did not announce: %s: %s\n%s", s.Reason, s.Message, h.model)
		}
	}
	h.fail("following the messages does not end: %s: %s\n%s", s.Reason, s.Message, h.model)
}

// act does one of the things that a message offers, and reports whether it offers any.
func (h rotation) act(message string) bool {
	end := announcedEnd.FindStringSubmatch(message)
	replaces := deleteCommand.MatchString(message)
	switch {
	case end != nil && (!replaces || h.random.IntN(3) == 0):
		start := h.now
		for clock(h.now) != end[1] {
			if h.now = h.now.Add(time.Second); h.now.Sub(start) > time.Hour {
				return false // that time has passed
			}
		}
		h.tick()
		return true
	case strings.Contains(message, "Either") && h.random.IntN(3) == 0, strings.Contains(message, "Instead"), strings.Contains(message, "pressure"):
		return h.reopen(func(n PinnedNode) bool { return strings.Contains(message, n.Name) })
	case replaces:
		h.followAdvice(message)
		return true
	}
	return false
}

// reopen removes the cordon or the taint of the matching nodes, and reports whether there were any.
func (h rotation) reopen(matches func(PinnedNode) bool) (found bool) {
	for _, c := range h.claims {
		if c.PinnedTo.closed() && matches(c.PinnedTo) {
			c.PinnedTo, found = PinnedNode{}, true
		}
	}
	return found
}
