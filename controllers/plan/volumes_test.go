package plan

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file gives the model PVs, and a user who follows the operator's advice. The invariant: neither the operator nor
// advice without a warning erases data from an earlier life.

// oldVolume is a PV that holds the data of another cluster.
type oldVolume struct {
	name, class string
	retain      bool      // the reclaim policy is Retain, and not Delete
	freeAt      time.Time // when it becomes Available
	// How Kubernetes binds it.
	reservedFor  *int32        // its claimRef names the PVC of this node ID, so the class does not matter
	waitsForPod  bool          // the scheduler chooses it (WaitForFirstConsumer), and not the PV controller
	schedulerLag time.Duration // from the scheduler's choice to its write, even if the Pod is gone by then
	binderLag    time.Duration // from the write to the PV to the write to the PVC

	claim     *modelClaim // the PVC that it was chosen for
	claimedAt time.Time   // when its claimRef shows that
}

// addOldVolumes gives the cluster up to five such PVs.
func (m *model) addOldVolumes(random *rand.Rand) {
	seconds := func(most int) time.Duration { return time.Duration(random.IntN(most+1)) * time.Second }
	for range random.IntN(6) {
		v := &oldVolume{
			name: "old-" + string(m.uid()), class: []string{noSuchClass, "", "fast"}[random.IntN(3)], retain: random.IntN(3) == 0,
			freeAt: m.now.Add(seconds(30) * time.Duration(random.IntN(2))), binderLag: seconds(12),
		}
		switch random.IntN(3) {
		case 0:
			v.reservedFor = new(int32(random.IntN(3)))
		case 1:
			v.waitsForPod, v.schedulerLag = true, seconds(4)
		}
		m.volumes = append(m.volumes, v)
	}
}

func (m *model) oldVolumeOf(c *modelClaim) *oldVolume {
	if i := slices.IndexFunc(m.volumes, func(v *oldVolume) bool { return v.claim == c }); i >= 0 {
		return m.volumes[i]
	}
	return nil
}

func (m *model) freeVolumeFor(c *modelClaim) *oldVolume {
	for _, v := range m.volumes {
		matches := v.class == c.Class
		if v.reservedFor != nil {
			matches = *v.reservedFor == c.NodeID
		}
		fits := c.Mode != noSuchMode && c.Asked < tooLarge
		if matches && fits && v.claim == nil && !m.now.Before(v.freeAt) {
			return v
		}
	}
	return nil
}

// podRevision returns the revision of the Pod that waits for a PVC, or "" if there is none.
func (m *model) podRevision(c *modelClaim) string {
	if p := m.formatPods[c.NodeID]; p != nil && p.Claim == c.Name {
		return p.Revision
	}
	if p := m.pods[c.NodeID]; p != nil && p.Claim == c.Name {
		return p.Revision
	}
	return ""
}

// bindVolumes simulates the scheduler, the PV controller and the provisioner.
func (m *model) bindVolumes() {
	var pending []string
	for name, c := range m.claims {
		if c.Pending && !c.Deleting {
			pending = append(pending, name)
		}
	}
	slices.Sort(pending)
	for _, name := range pending {
		m.bind(m.claims[name])
	}
}

func (m *model) bind(c *modelClaim) {
	revision := m.podRevision(c)
	zone := m.zones[revision]
	schedulable := revision != "" && zone != noSuchZone
	chosen, free := m.oldVolumeOf(c), m.freeVolumeFor(c)
	switch {
	case chosen != nil:
		if !m.now.Before(chosen.claimedAt.Add(chosen.binderLag)) {
			c.Pending, c.VolumeName, c.Volume, c.foreign = false, chosen.name, c.Asked, true
			c.ResourceVersion += "+"
		}
	case free != nil:
		if schedulable || !free.waitsForPod {
			free.claim, free.claimedAt = c, m.now.Add(free.schedulerLag)
		}
	case !c.provisionable:
	case !m.waitsForPods:
		c.provision()
	case schedulable:
		if c.zone == nil {
			c.zone, c.NodeSelected = &zone, true
			c.ResourceVersion += "+"
		}
		if *c.zone != zoneWithoutVolumes {
			c.provision()
		}
	}
}

func (c *modelClaim) provision() {
	c.Pending, c.Provisioned, c.VolumeName, c.Volume = false, true, "pvc-"+string(c.UID), c.Asked
	c.ResourceVersion += "+"
}

// observeClaim adds what the operator knows about a pending PVC's Pod and PV.
func (m *model) observeClaim(c *modelClaim) Claim {
	switch {
	case !c.Pending || m.podRevision(c) != "":
		c.UnusedSince = time.Time{}
	case c.UnusedSince.IsZero():
		c.UnusedSince = m.now
	}
	seen := c.Claim
	switch v := m.oldVolumeOf(c); {
	case !c.Pending:
	case m.hidesVolumes:
		seen.Binding = BindingHidden
	case v != nil && !m.now.Before(v.claimedAt):
		seen.Binding, seen.VolumeName = BindingStarted, v.name
	default:
		seen.Binding = BindingNone
	}
	return seen
}

// discardClaim checks that the operator deletes no PVC that has a volume, or is getting one.
func (m *model) discardClaim(a DiscardClaim) {
	c := m.claims[a.Name]
	if c == nil || c.UID != a.UID || c.ResourceVersion != a.ResourceVersion {
		return
	}
	switch v := m.oldVolumeOf(c); {
	case v != nil && !v.retain:
		m.fail("the operator erases PV %s, which holds data from an earlier life", v.name)
	case v != nil || !c.Pending:
		m.fail("the operator deletes PVC %s, which has a volume", c.Name)
	}
	c.Deleting = true
}

var (
	advisesDeletion = regexp.MustCompile(`kubectl delete (-n \S* )?pvc|delete (it|its|their|that|the)( PVC|,|$)|that PVC`)
	deleteCommand   = regexp.MustCompile(`kubectl delete pvc -n \S* (\S+) --wait=false`)
	retainCommand   = regexp.MustCompile(`kubectl patch pv (\S+) -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}' && kubectl delete`)
)

func warns(message string) bool {
	return strings.Contains(message, "may hold data") && strings.Contains(message, "Retain")
}

// checkAdvice requires that a message which suggests deleting a PVC says what its volume holds, or may hold.
func (m *model) checkAdvice(message string) {
	if !strings.Contains(message, "delete") {
		return
	}
	knowsContent := strings.Contains(message, "provisioned empty") || strings.Contains(message, "holds only")
	if advisesDeletion.MatchString(message) && !warns(message) && !knowsContent {
		m.fail("advice without a warning: %s", message)
	}
}

// followAdvice runs the commands in a message that replace a PVC.
func (m *model) followAdvice(message string) {
	for _, command := range retainCommand.FindAllStringSubmatch(message, -1) {
		for _, v := range m.volumes {
			v.retain = v.retain || v.name == command[1]
		}
	}
	for _, command := range deleteCommand.FindAllStringSubmatch(message, -1) {
		c := m.claims[command[1]]
		// If the PVC is still pending, the message cannot name its PV, and a warning has to do.
		if v := m.oldVolumeOf(c); v != nil && !v.retain && !(c.Pending && warns(message)) {
			m.fail("the advice erases PV %s: %s", v.name, message)
		}
		c.Deleting = true
		if strings.Contains(message, command[0]+" && kubectl delete pod") {
			m.kill(c.NodeID)
		}
	}
}

// onOldVolumes returns a new quorum of three whose PVCs are bound to another cluster's PVs, with the policy Delete.
func onOldVolumes(t *testing.T) *model {
	m := newModel(3, 0, t.Fatalf)
	for _, name := range []string{"a", "b", "c"} {
		m.volumes = append(m.volumes, &oldVolume{name: name})
	}
	m.untilReason(v1alpha1.ReasonFormatFailed)
	return m
}

func TestNoSpecErasesTheVolumesOfAnotherCluster(t *testing.T) {
	for name, edit := range map[string]func(*Want){
		"size":         func(w *Want) { w.Size += 1 << 30 },
		"class":        func(w *Want) { w.Class = "fast" },
		"fewer voters": func(w *Want) { w.Voters, w.DeleteWhenScaled = 1, true },
		"restore":      func(w *Want) { w.Restore = &Restore{Hash: "right"} },
	} {
		t.Run(name, func(t *testing.T) {
			m := onOldVolumes(t)
			before := maps.Clone(m.claims)
			edit(&m.want)
			for range 60 {
				m.reconcile(everything)
			}
			s := m.until("a failed format", func(s Step) bool { return s.Stalled })
			if !maps.Equal(before, m.claims) {
				t.Errorf("the PVCs have changed\n%s", m)
			}
			for _, want := range []string{"CLUSTER_ID_MISMATCH", "belongs to cluster earlier", "kubectl quorum adopt", "Retain"} {
				if !strings.Contains(s.Message, want) {
					t.Errorf("%q is missing in: %s", want, s.Message)
				}
			}
		})
	}
}

func TestAProvisionedVolumeWithCopiedDataIsNotCalledEmpty(t *testing.T) {
	m := onOldVolumes(t)
	for _, c := range m.claims {
		c.Provisioned = true
	}
	if got := Next(m.observe()).Message; !warns(got) {
		t.Errorf("no warning in: %s", got)
	}
}

func TestTheStatusSaysWhatABoundPVCLacks(t *testing.T) {
	m := onOldVolumes(t)
	m.want.Class = "fast"
	if got, want := Next(m.observe()).Message, `keeps its StorageClass "" instead of "fast"`; !strings.Contains(got, want) {
		t.Errorf("%q is missing in: %s", want, got)
	}
}

// The cluster has one volume, which voter 2 has got and formatted for three voters.
func TestAReducedQuorumStartsOnTheVolumeThatItHas(t *testing.T) {
	for name, edit := range map[string]func(*Want){
		"fewer voters": func(w *Want) { w.Voters = 1 },
		"restore":      func(w *Want) { w.Voters, w.Restore = 1, &Restore{Hash: "right"} },
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(3, 0, t.Fatalf)
			m.want.Class, m.want.Size = noSuchClass, backupSize
			before[CreateFormatPod](m)
			only := m.claims[m.identity.Voters[2].Claim]
			only.provision()
			m.until("a format", func(Step) bool { return only.dir != "" })
			edit(&m.want)
			m.expectReady()
			if m.claimOf(2) != only || len(m.voters()) != 1 {
				t.Errorf("want voter 2 on its first PVC\n%s", m)
			}
		})
	}
}

func TestACorrectedPlacementReplacesAPVCThatIsPinnedToANode(t *testing.T) {
	m := newModel(3, 0, t.Fatalf)
	m.waitsForPods, m.zones[m.revision] = true, zoneWithoutVolumes
	for range 20 {
		m.reconcile(everything)
	}
	m.revision = "right"
	m.expectReady()
}

func TestAnOperatorThatMayNotListPVsNamesTheCommand(t *testing.T) {
	m := newModel(1, 0, t.Fatalf)
	m.hidesVolumes, m.want.Class = true, noSuchClass
	before[CreateFormatPod](m)
	m.want.Class = ""
	s := m.untilReason(v1alpha1.ReasonClaimOutdated)
	if !warns(s.Message) || len(m.claims) != 1 {
		t.Fatalf("want a warning, and the PVC: %s\n%s", s.Message, m)
	}
	m.followAdvice(s.Message)
	m.expectReady()
}

func TestAVolumeThatCannotGrowIsReplacedAsAdvised(t *testing.T) {
	m := formed(t, 3)
	m.want.Size = 2 << 30
	m.refuses = is[ResizeClaim]
	for _, id := range []int32{0, 1, 2} {
		small := m.claimOf(id)
		m.followAdvice(HowToEnlarge(m.observe(), small.Name))
		if advice := HowToEnlarge(m.observe(), small.Name); strings.Contains(advice, "kubectl") {
			t.Errorf("advice while a PVC is being replaced: %s", advice)
		}
		m.until("the end of the replacement", func(Step) bool { return m.claims[small.Name] == nil })
	}
	for _, id := range m.liveVoters() {
		if c := m.claimOf(id); c.Volume != m.want.Size {
			t.Errorf("PVC %s has %d bytes, want %d", c.Name, c.Volume, m.want.Size)
		}
	}
}

// Without a leader, nothing replaces a deleted PVC, so following the advice for one voter after another would erase the quorum.
func TestNoAdviceToDeleteAPVCOfAHibernatedQuorum(t *testing.T) {
	m := formed(t, 3)
	claim := m.claimOf(0).Name
	m.want.Hibernated = true
	check := func() {
		t.Helper()
		if advice := HowToEnlarge(m.observe(), claim); strings.Contains(advice, "kubectl") {
			t.Errorf("advice with %d Pods: %s", len(m.pods), advice)
		}
	}
	check()
	m.until("the members to stop", func(Step) bool { return len(m.pods) == 0 })
	check()
}
