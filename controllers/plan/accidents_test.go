package plan

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// This file lets every accident with a node or a volume happen to one member, or to a majority. The user then does only
// what the messages advise. The quorum must become ready with every acknowledged record, or offer a recovery's verdict.

// accidents are what can happen to a member. Its node has the name of its PVC.
var accidents = map[string]func(*accident, *modelPod, *modelClaim){
	"a node with a network volume stops": func(a *accident, p *modelPod, _ *modelClaim) { a.stopNode(p) },
	"a node with a local disk stops":     (*accident).stopLocalNode,
	"a stopped node is drained": func(a *accident, p *modelPod, c *modelClaim) {
		a.stopLocalNode(p, c)
		c.PinnedTo.Cordoned = true
		a.kill(p.NodeID)
	},
	"a stopped node's Pod is force-deleted": func(a *accident, p *modelPod, c *modelClaim) {
		a.stopLocalNode(p, c)
		a.removePod(p.NodeID)
	},
	"a node is deleted": func(a *accident, p *modelPod, c *modelClaim) {
		a.stopLocalNode(p, c)
		a.deleteNode(c.Name)
	},
	"a node is drained": closeNode(PinnedNode{Cordoned: true}),
	"a node is tainted": closeNode(PinnedNode{Taint: "batch:NoSchedule"}),
	"a node is excluded": func(a *accident, _ *modelPod, c *modelClaim) {
		a.revision, c.PinnedTo = "r3", PinnedNode{Name: c.Name, Excluded: true}
	},
	"a PVC is deleted":              func(_ *accident, _ *modelPod, c *modelClaim) { c.Deleting = true },
	"a PVC and its Pod are deleted": func(a *accident, p *modelPod, _ *modelClaim) { a.loseDisk(p.NodeID) },
	"a volume comes back empty": func(a *accident, p *modelPod, c *modelClaim) {
		a.removePod(p.NodeID)
		c.lostDir, c.dir, c.end = c.dir, "", 0
	},
	"a volume has another cluster's data": func(a *accident, p *modelPod, c *modelClaim) {
		a.removePod(p.NodeID)
		c.foreign, c.lostDir, c.dir, c.end = true, c.dir, "", 0
	},
	"a disk is full": (*accident).fillDisk,
	"a disk is full, and no driver expands it": func(a *accident, p *modelPod, c *modelClaim) {
		a.fillDisk(p, c)
		a.driver.absent = true
	},
	"no driver expands the volumes": func(a *accident, _ *modelPod, _ *modelClaim) { a.want.Size, a.driver.absent = 2*gi, true },
	"the driver refuses a size": func(a *accident, _ *modelPod, _ *modelClaim) {
		a.want.Size, a.driver = 9*gi, storageDriver{sizeMax: 4 * gi, refusal: finalError}
	},
}

func closeNode(node PinnedNode) func(*accident, *modelPod, *modelClaim) {
	return func(a *accident, p *modelPod, c *modelClaim) {
		c.PinnedTo = node
		c.PinnedTo.Name = c.Name
		a.kill(p.NodeID)
	}
}

func TestFollowingTheAdviceEndsWell(t *testing.T) {
	need.Long(t)
	victims := map[string][]int32{"the leader": {0}, "a follower": {2}, "an observer": {1000}, "both followers": {1, 2}}
	for name, happen := range accidents {
		for whom, ids := range victims {
			for _, update := range []bool{false, true} {
				for _, choice := range []string{"first", "last"} {
					t.Run(fmt.Sprintf("%s/%s/update=%t/%s advice", name, whom, update, choice), func(t *testing.T) {
						a := newAccident(t)
						a.takesLast = choice == "last"
						if update {
							a.revision = "r2"
						}
						for _, id := range ids {
							a.pods[id].Node = a.pods[id].Claim
							happen(a, a.pods[id], a.claimOf(id))
						}
						if verdict := a.follow(); verdict && len(ids) == 1 {
							a.fail("the loss of one member ends in a recovery")
						}
					})
				}
			}
		}
	}
}

// accident is a quorum of three voters and an observer after an accident, and its user.
type accident struct {
	*model
	takesLast bool            // the user takes the last way out that a message offers, and not the first
	off       map[string]bool // nodes that never come back
	messages  []string
}

func newAccident(t *testing.T) *accident {
	t.Helper()
	a := &accident{off: map[string]bool{}}
	a.model = newModel(3, 1, func(format string, args ...any) {
		t.Helper()
		t.Fatalf("%s\nafter these messages:\n%s", fmt.Sprintf(format, args...), strings.Join(a.messages[max(len(a.messages)-8, 0):], "\n"))
	})
	a.want.Size, a.plan = gi, Next
	a.settle(300)
	return a
}

func (a *accident) stopNode(p *modelPod) {
	p.Silent, p.Ready, p.UnreadySince = true, false, a.now
	a.cut[p.NodeID], a.off[p.Node] = a.now, true
}

func (a *accident) stopLocalNode(p *modelPod, c *modelClaim) {
	a.stopNode(p)
	c.PinnedTo = PinnedNode{Name: p.Node, NotReady: true, Taint: corev1.TaintNodeUnreachable + ":NoSchedule", TaintPasses: true}
}

// fillDisk fills a member's disk. A leader then hands off by itself.
func (a *accident) fillDisk(p *modelPod, c *modelClaim) {
	c.full = true
	if p.NodeID == a.leader {
		a.lead(a.good()[0])
	}
}

func (a *accident) removePod(id int32) {
	delete(a.pods, id)
	delete(a.cut, id)
}

// changeNode changes a node for the volumes that are pinned to it. If the node has stopped, Kubernetes removes its Pods.
func (a *accident) changeNode(name string, change func(*PinnedNode)) {
	for _, c := range a.claims {
		if c.PinnedTo.Name == name {
			change(&c.PinnedTo)
		}
	}
	for id, p := range a.pods {
		if p.Node == name && p.Silent {
			a.removePod(id)
		}
	}
}

func (a *accident) deleteNode(name string) {
	a.changeNode(name, func(n *PinnedNode) { *n = PinnedNode{Name: name, Gone: true} })
}

// follow reconciles, and does what each stall advises. It reports whether that has ended at a verdict.
func (a *accident) follow() (verdict bool) {
	const patience = 2 * time.Hour // more than any cooldown
	start, idle := a.now, 0
	for a.now.Sub(start) < patience {
		s := a.reconcile(everything)
		if !slices.Contains(a.messages, s.Message) {
			a.messages = append(a.messages, s.Message)
		}
		if held := a.heldOnLiveNodes(); held < a.committed {
			a.fail("the disks that are left hold %d offsets, and %d were acknowledged\n%s", held, a.committed, a.model)
		}
		switch {
		case s.Reason == v1alpha1.ReasonUpToDate && len(s.Actions) == 0 && len(a.good()) == 3:
			return false
		case strings.Contains(s.Message, "kubectl patch mqr"):
			return true
		case len(s.Actions) > 0, s.Stalled && a.takeAdvice(s.Message):
			idle = 0
		case idle > 10:
			a.now = a.now.Add(time.Minute)
			a.tick()
		default:
			idle++
		}
	}
	a.fail("following the messages does not end\n%s", a.model)
	return false
}

// heldOnLiveNodes is the end of the longest log that can still be read.
func (a *accident) heldOnLiveNodes() (end int64) {
	for _, c := range a.claims {
		if !a.off[c.PinnedTo.Name] {
			end = max(end, c.end)
		}
	}
	return end
}

// advice lists what a user can do. A function reports whether that is possible.
var advice = []struct {
	text *regexp.Regexp
	take func(a *accident, match []string) bool
}{
	{regexp.MustCompile(`kubectl taint node (\S+) \S+out-of-service=`), func(a *accident, match []string) bool {
		a.changeNode(match[1], func(n *PinnedNode) { n.OutOfService = true })
		return true
	}},
	{regexp.MustCompile(`kubectl delete node ([\w-]+)`), func(a *accident, match []string) bool {
		a.deleteNode(match[1])
		return true
	}},
	{
		regexp.MustCompile(`kubectl (?:uncordon ([\w-]+)|taint node (\S+) \S+-(?:[ .,)]|$))|on node ([\w-]+), which the podTemplate excludes`),
		func(a *accident, match []string) bool {
			node := strings.Join(match[1:], "")
			if !a.off[node] {
				a.changeNode(node, func(n *PinnedNode) { *n = PinnedNode{} })
			}
			return !a.off[node]
		},
	},
	{regexp.MustCompile(deleteCommand.String() + `( && kubectl delete pod)?`), func(a *accident, match []string) bool {
		a.followAdvice(match[0])
		return true
	}},
	{regexp.MustCompile(`restarting member orders-(\d+) would lose its data; delete its Pod yourself`), func(a *accident, match []string) bool {
		var id int32
		_, err := fmt.Sscan(match[1], &id)
		a.kill(id)
		return err == nil
	}},
	{regexp.MustCompile(`raise storage.size`), func(a *accident, _ []string) bool {
		a.want.Size = 2 * gi
		return true
	}},
	{regexp.MustCompile(`set spec.storage.size back to (\w+)`), func(a *accident, match []string) bool {
		size := resource.MustParse(match[1])
		a.want.Size = size.Value()
		return true
	}},
	{regexp.MustCompile(`enlarge the volume of PVC (\S+) by hand`), func(a *accident, match []string) bool {
		c := a.claims[match[1]]
		c.Volume, c.full = c.Asked, false
		return true
	}},
	{regexp.MustCompile(`QuorumRecovery`), func(a *accident, _ []string) bool {
		a.request = &Request{Name: "back", UID: "u-back"}
		return true
	}},
}

// takeAdvice does one of the things that a message offers, and reports whether any was possible.
func (a *accident) takeAdvice(message string) bool {
	if strings.Contains(message, "out of service") && strings.Contains(message, "tolerate") {
		a.fail("the message advises tolerating the out-of-service taint")
	}
	offers := slices.Clone(advice)
	if a.takesLast {
		slices.Reverse(offers)
	}
	for _, offer := range offers {
		if match := offer.text.FindStringSubmatch(message); match != nil && offer.take(a, match) {
			return true
		}
	}
	return false
}
