package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// model simulates an API server, a kubelet and a quorum, in just enough detail for the planner. One
// tick is one second.
type model struct {
	fail func(format string, args ...any)

	now      time.Time
	want     Want
	revision string
	bad      map[string]bool // revisions whose Pods never run
	uids     int

	identity   *Identity
	claims     map[string]*modelClaim
	pods       map[int32]*modelPod
	formatPods map[int32]*FormatPod
	shared     map[string]bool
	budget     int      // minAvailable of the voters' PDB
	revisions  []string // stored, the newest last
	memory     Memory
	handoff    *Handoff
	handoffs   int // number of accepted handoffs

	set         []entry // the voter set in the log, nil before there is one
	setOffset   int64
	setAt       time.Time     // it is committed after this
	before      []entry       // the voter set before it
	changes     int           // number of voter set changes so far
	commitTakes time.Duration // extra time, beyond the usual second, until the next voter set commits
	slow        time.Duration // the next voter change takes this long to reach the leader
	late        []lateAction
	replacedAt  time.Time // when the last replacement was recorded

	plan        func(Observation) Step // Next, or Next with a bug
	refuses     func(Action) bool      // simulates a ResourceQuota; nil if there is none
	intercept   func(Action) bool      // executes an action in the model's place, if it returns true; may be nil
	noImage     map[int32]bool         // members whose nodes cannot pull images
	old         string                 // a revision whose leaders cannot change voters
	request     *Request
	recoverPods []FormatPod
	committed   int64 // the end of what was acknowledged

	leader    int32
	epoch     int32
	electedAt time.Time
	end       int64
	cut       map[int32]time.Time // members that can't reach the others, and since when
	silent    bool                // no voter answers the operator

	diskGone map[string]bool // directory ids whose disk was lost

	started  bool           // a member has run
	restored *modelClaim    // the PVC on which a restore has finished
	zones    map[string]int // the zone that each revision's node selector asks for
	released bool           // the operator is that of release 0.3.0

	volumes      []*oldVolume
	waitsForPods bool                         // the provisioner creates a volume only for a scheduled Pod
	hidesVolumes bool                         // the operator may not list PVs
	formatsFor   map[types.UID][]InitialVoter // the initial voters in each format Pod's arguments
	replanned    bool                         // the operator has reduced the initial voters
}

// lateAction is a request that is still in flight.
type lateAction struct {
	action  Action
	arrives time.Time
}

// noSuchClass is a StorageClass that provisions no volumes.
const noSuchClass = "typo"

// entry is a voter in the voter set, identified by its disk.
type entry struct {
	id  int32
	dir string
}

type modelClaim struct {
	Claim
	dir  string // the directory id on the disk; "" if the disk is empty
	end  int64
	full bool
	late bool // it was created after a member had run
	zone *int // where its volume is; nil until a format Pod is scheduled

	provisionable bool           // the cluster can create a volume for it
	foreign       bool           // its volume holds another cluster's data
	formattedWith []InitialVoter // the initial voters on the disk
}

type modelPod struct {
	Pod
	caughtUp time.Time
}

func newModel(voters, observers int32, fail func(string, ...any)) *model {
	m := &model{
		fail: fail, now: now, revision: "r1", leader: -1,
		bad: map[string]bool{}, claims: map[string]*modelClaim{}, pods: map[int32]*modelPod{}, formatPods: map[int32]*FormatPod{},
		shared: map[string]bool{}, cut: map[int32]time.Time{}, zones: map[string]int{}, diskGone: map[string]bool{},
		formatsFor: map[types.UID][]InitialVoter{},
	}
	m.plan = m.twice
	m.want = build(int(voters), 0).Want
	m.want.Observers = observers
	m.want.MinReady = 3 * time.Second
	return m
}

func (m *model) uid() types.UID {
	m.uids++
	return types.UID(fmt.Sprintf("uid-%d", m.uids))
}

// observe returns an exact Observation of the model.
func (m *model) observe() Observation {
	o := Observation{Now: m.now, Want: m.want, Memory: m.memory, Handoff: m.handoff}
	if m.identity != nil {
		id := *m.identity
		id.Voters, id.Replacements = slices.Clone(id.Voters), slices.Clone(id.Replacements)
		o.Identity = &id
	}
	o.Claims, o.Pods = make([]Claim, 0, len(m.claims)), make([]Pod, 0, len(m.pods))
	for _, c := range m.claims {
		o.Claims = append(o.Claims, m.observeClaim(c))
	}
	slices.SortFunc(o.Claims, func(a, b Claim) int { return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.Name, b.Name)) })
	for _, id := range slices.Sorted(maps.Keys(m.pods)) {
		o.Pods = append(o.Pods, m.pods[id].Pod)
	}
	for _, id := range slices.Sorted(maps.Keys(m.formatPods)) {
		o.FormatPods = append(o.FormatPods, *m.formatPods[id])
	}
	for _, s := range []Shared{{Kind: KindBudget, Name: "orders-voters"}, {Kind: KindServiceAccount, Name: "orders-member"}} {
		s.State = SharedAbsent
		if m.shared[s.Name] {
			s.State = SharedCurrent
		}
		o.Shared = append(o.Shared, s)
	}
	stored := slices.Contains(m.revisions, m.revision)
	o.Revision = Revision{Name: m.revision, Stored: stored, Config: stored, Newest: stored && m.revisions[len(m.revisions)-1] == m.revision}
	for _, r := range m.revisions {
		if r != m.revision {
			o.Revisions = append(o.Revisions, OldRevision{r, types.UID(r), types.UID(r)})
		}
	}
	o.View = m.view()
	if o.Request, o.RecoverPods = m.request, slices.Clone(m.recoverPods); m.request != nil {
		for _, p := range o.Pods {
			if c := m.claims[p.Claim]; p.Running {
				o.Survivors = append(o.Survivors, Survivor{p.NodeID, c.dir, m.epoch, c.end})
			}
		}
	}
	return o
}

func (m *model) view() *View {
	if m.silent || m.identity == nil || len(m.liveVoters()) == 0 {
		return nil
	}
	if m.isCut(m.leader) { // the operator doesn't reach it either
		return &View{Leader: -1, Epoch: m.epoch, At: m.now, HighWatermark: -1, LogEnd: -1}
	}
	v := &View{
		Leader: m.leader, Epoch: m.epoch, At: m.now, HighWatermark: m.end, LogEnd: m.end, Committed: m.leader >= 0 && m.now.Sub(m.electedAt) >= time.Second,
		VotersOffset: m.setOffset, VotersCommitted: m.setCommitted(), ChangesVoters: m.pods[m.leader] == nil || m.pods[m.leader].Revision != m.old,
	}
	for _, e := range m.voters() {
		p := Progress{NodeID: e.id, DirectoryID: e.dir, LogEnd: -1}
		if pod := m.pods[e.id]; pod != nil && m.isVoter(e.id) && m.leader >= 0 {
			p = m.progress(pod, e.dir)
			if !m.isCut(e.id) && pod.Running {
				v.ConfirmedBy++
			}
		}
		if pod := m.pods[e.id]; pod != nil && pod.Running && !m.isVoter(e.id) {
			v.Emptied = append(v.Emptied, e.id)
		}
		if pod := m.pods[e.id]; pod != nil && pod.Running && m.claimOf(e.id).full {
			v.BelowReserve = append(v.BelowReserve, e.id)
		}
		v.Voters = append(v.Voters, p)
	}
	for _, id := range slices.Sorted(maps.Keys(m.pods)) {
		if pod := m.pods[id]; m.leader >= 0 && pod.Running && !m.isVoter(id) {
			v.Observers = append(v.Observers, m.progress(pod, m.claims[pod.Claim].dir))
		}
	}
	return v
}

func (m *model) progress(pod *modelPod, dir string) Progress {
	p := Progress{NodeID: pod.NodeID, DirectoryID: dir, LogEnd: m.claims[pod.Claim].end}
	if !pod.caughtUp.IsZero() {
		p.CaughtUpAge = new(m.now.Sub(pod.caughtUp))
	}
	return p
}

// voters returns the voter set or, before the log exists, the initial voters.
func (m *model) voters() []entry {
	if m.set != nil || m.identity == nil {
		return m.set
	}
	var first []entry
	for _, v := range m.identity.Voters {
		first = append(first, entry{v.NodeID, v.DirectoryID})
	}
	return first
}

// wanted returns how many voters the author of the spec intends.
func (m *model) wanted() int { return int(m.want.Voters) }

func (m *model) setCommitted() bool { return m.now.After(m.setAt) }

// isVoter reports whether the member's disk has the directory id that the voter set lists for it.
func (m *model) isVoter(id int32) bool {
	pod := m.pods[id]
	return pod != nil && m.claims[pod.Claim] != nil && slices.Contains(m.voters(), entry{id, m.claims[pod.Claim].dir})
}

func (m *model) liveVoters() []int32 {
	var ids []int32
	for _, e := range m.voters() {
		if pod := m.pods[e.id]; pod != nil && pod.Running && !pod.Terminating && m.isVoter(e.id) {
			ids = append(ids, e.id)
		}
	}
	return ids
}

// disks returns how many voters have a disk that is not being deleted.
func (m *model) disks() int {
	n := 0
	for _, c := range m.claims {
		if !c.Deleting && !c.PinnedTo.Gone && !c.Parked && slices.Contains(m.voters(), entry{c.NodeID, c.dir}) {
			n++
		}
	}
	return n
}

// good returns the voters that appear able to commit. A member that was cut off within the fetch
// timeout still counts.
func (m *model) good() []int32 {
	return slices.DeleteFunc(m.liveVoters(), func(id int32) bool {
		since, cut := m.cut[id]
		return m.claimOf(id).full || cut && m.now.Sub(since) > m.want.FetchTimeout || m.claims[m.pods[id].Claim].end+int64(m.want.FetchTimeout/time.Second) < m.end
	})
}

func (m *model) isCut(id int32) bool { _, cut := m.cut[id]; return cut }

func (m *model) majority() int { return len(m.voters())/2 + 1 }

// tick lets a second pass.
func (m *model) tick() {
	m.now = m.now.Add(time.Second)
	late := m.late
	m.late = nil
	for _, a := range late {
		if a.arrives.After(m.now) {
			m.late = append(m.late, a)
		} else {
			m.arrive(a.action)
		}
	}
	m.recoverDisk()
	m.bindVolumes()
	m.kubelet()
	m.elect()
	m.replicate()
}

func (m *model) kubelet() {
	for _, id := range slices.Sorted(maps.Keys(m.pods)) {
		p := m.pods[id]
		c := m.claims[p.Claim]
		switch {
		case p.Terminating && m.now.Sub(p.TerminatingSince) >= 2*time.Second:
			delete(m.pods, id)
		case p.Terminating:
			p.Running, p.Ready = false, false
		case p.Phase == corev1.PodFailed:
		case c == nil || c.Pending || c.PinnedTo.Gone || c.PinnedTo.Cordoned && !p.Running:
			p.Node, p.Problem = "", corev1.PodReasonUnschedulable
		case p.Node == "":
			p.Node, p.Problem = "n", ""
		case m.bad[p.Revision] || m.noImage[id]:
			p.Problem = "ImagePullBackOff"
		case c.foreign:
			p.Problem, p.Token = "CrashLoopBackOff", "CLUSTER_ID_MISMATCH"
		case !p.Running && m.now.Sub(p.Created) >= 2*time.Second:
			if c.formattedWith != nil && !samePlan(c.formattedWith, c.Initial) {
				m.fail("voter %d starts with the voters %v on its disk, want %v", id, c.formattedWith, c.Initial)
			}
			p.Phase, p.Running, p.Started, p.Problem, p.caughtUp = corev1.PodRunning, true, m.now, "", time.Time{}
			m.started = true
			if c.dir == "" { // as `quorum run` on an empty disk
				c.dir = "own-" + string(m.uid())
			}
		}
	}
	for name, c := range m.claims {
		p, f := m.pods[c.NodeID], m.formatPods[c.NodeID]
		mounted := !c.Pending && (p != nil && p.Claim == name || f != nil && f.Claim == name)
		if c.Deleting && !mounted {
			m.diskGone[c.dir] = true
			delete(m.claims, name)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.formatPods)) {
		switch p := m.formatPods[id]; {
		case p.Terminating:
			delete(m.formatPods, id)
		case p.Phase == corev1.PodPending && m.schedule(p) && !m.bad[p.Revision]:
			m.formatDisk(id, p, m.claims[p.Claim])
		}
	}
}

// formatDisk simulates `quorum format` and `quorum restore`. It checks that, once a member has run, no
// new disk gets an initial directory id: that disk would have forgotten its votes.
func (m *model) formatDisk(id int32, p *FormatPod, c *modelClaim) {
	if c.foreign {
		p.Phase, p.Finished = corev1.PodFailed, m.now
		p.Token, p.Message = "CLUSTER_ID_MISMATCH", "/data belongs to cluster earlier"
		if Restores(m.formatsFor[p.UID]) {
			p.Token, p.Message = "RESTORE_FAILED", "the directory is not empty: "+p.Token+": "+p.Message
		}
		return
	}
	voters := m.formatsFor[p.UID]
	self := voters[slices.IndexFunc(voters, func(v InitialVoter) bool { return v.NodeID == id })]
	planned := self.DirectoryID
	if c.dir != "" && c.dir != planned {
		m.fail("format of PVC %s: it holds directory %s, want none or %s", c.Name, c.dir, planned)
	}
	if c.late {
		m.fail("amnesia: directory %s is written to PVC %s, which was created after the quorum had run", planned, c.Name)
	}
	if c.UID != p.ClaimUID {
		m.fail("Pod %s formats another PVC than the one that it was created for", p.Name)
	}
	if Restores(voters) && !m.restore(p, c) {
		p.Phase, p.Finished = corev1.PodFailed, m.now
		return
	}
	// Only the operator's own image replaces the voters on a formatted disk.
	if ownImage := self.Reformat || self.Restore; c.dir == "" || (ownImage && reduces(voters, c.formattedWith)) {
		c.formattedWith = voters
	}
	c.dir, p.Phase = planned, corev1.PodSucceeded
}

// recoverDisk simulates `quorum recover`. It checks that the old voters cannot continue as a second
// quorum.
func (m *model) recoverDisk() {
	if len(m.recoverPods) == 0 || m.recoverPods[0].Phase == corev1.PodSucceeded {
		return
	}
	if len(m.liveVoters()) >= m.majority() {
		m.fail("a disk is recovered while voters %v run", m.liveVoters())
	}
	c := m.claims[m.recoverPods[0].Claim]
	m.set, m.end, m.committed = []entry{{c.Recovery.NodeID, c.dir}}, c.end, c.end
	m.recoverPods[0].Phase = corev1.PodSucceeded
}

func (m *model) elect() {
	if m.identity == nil {
		return
	}
	reachable := slices.DeleteFunc(m.liveVoters(), func(id int32) bool { return m.isCut(id) })
	if m.leader >= 0 && (!slices.Contains(reachable, m.leader) || len(reachable) < m.majority()) {
		m.leader = -1
		return
	}
	if m.leader < 0 && len(reachable) >= m.majority() {
		// The longest log wins, and the lowest id breaks a tie.
		m.lead(slices.MaxFunc(reachable, func(a, b int32) int {
			return cmp.Or(cmp.Compare(m.claims[m.pods[a].Claim].end, m.claims[m.pods[b].Claim].end), cmp.Compare(b, a))
		}))
	}
}

func (m *model) lead(id int32) {
	m.set = m.voters()
	m.leader, m.electedAt = id, m.now
	m.epoch++
	for _, p := range m.pods { // a new leader knows no member's progress
		p.caughtUp = time.Time{}
	}
}

func (m *model) replicate() {
	for id, p := range m.pods {
		follows := p.Running && !p.Terminating && m.leader >= 0 && !m.isCut(id) && !m.claims[p.Claim].full
		if ready := follows && m.now.Sub(p.Started) >= time.Second; ready != p.Ready {
			p.Ready, p.ReadySince = ready, m.now
		}
		if follows && m.now.After(p.Started) {
			p.caughtUp = m.now
			m.claims[p.Claim].end = m.end
		}
	}
	if good := m.goodOrNone(); m.leader >= 0 && m.identity != nil && len(good) >= m.majority() {
		m.end++
		for _, id := range slices.DeleteFunc(good, m.isCut) {
			m.claims[m.pods[id].Claim].end = m.end
		}
		m.committed = m.end
	}
}

// apply executes actions, with the precondition checks of the API server and the leader.
func (m *model) apply(a Action) {
	if m.intercept != nil && m.intercept(a) {
		return
	}
	if add, ok := a.(AddVoter); ok && m.claims[m.pods[add.NodeID].Claim].Parked {
		m.fail("voter %d is asked to join on a claim that is parked", add.NodeID)
	}
	if m.slow > 0 && isVote(a) {
		m.slow, m.late = 0, append(m.late, lateAction{a, m.now.Add(m.slow)})
		return
	}
	m.arrive(a)
}

func isVote(a Action) bool { return is[AddVoter](a) || is[RemoveVoter](a) }

func is[T Action](a Action) bool { _, ok := a.(T); return ok }

func (m *model) arrive(a Action) {
	switch a := a.(type) {
	case ResizeClaim:
		m.claims[a.Name].Asked, m.claims[a.Name].Volume = m.want.Size, m.want.Size
	case MarkRecovery:
		m.claims[a.Claim].Recovery = a.Recovery
		if a.Recovery != nil && a.Recovery.Done {
			m.request.Complete, m.claims[a.Claim].NodeID = true, a.Recovery.NodeID
		}
	case CreateRecoverPod:
		m.recoverPods = []FormatPod{{UID: m.uid(), NodeID: a.NodeID, Claim: a.Claim, ClaimUID: a.ClaimUID}}
	case CreateIdentity:
		if m.identity == nil {
			id := a.Identity
			id.UID, id.Voters = m.uid(), slices.Clone(id.Voters)
			m.identity = &id
		}
	case SealIdentity:
		if m.changeIdentity(a.UID, a.ResourceVersion) {
			m.identity.Sealed, m.identity.Voters = true, slices.Clone(a.Voters)
		}
	case UnsealIdentity:
		if m.changeIdentity(a.UID, a.ResourceVersion) {
			m.identity.Sealed, m.identity.Voters = false, withoutClaimUIDs(m.identity.Voters)
		}
	case DeleteIdentity:
		if m.changeIdentity(a.UID, a.ResourceVersion) {
			m.identity = nil
		}
	case DiscardClaim:
		m.discardClaim(a)
	case ReplanClaim:
		if c := m.claims[a.Name]; c != nil && c.UID == a.UID && c.ResourceVersion == a.ResourceVersion {
			c.Initial, m.replanned = a.Initial, true
			c.ResourceVersion += "+"
			if a.Park {
				c.Parked, c.ParkedAs = true, ParkedUnused
			}
		}
	case CreateShared:
		m.shared[a.Name] = true
	case CreateRevision:
		m.revisions = append(m.revisions, a.Name)
	case RaiseRevision:
		m.revisions = append(slices.DeleteFunc(m.revisions, func(r string) bool { return r == a.Name }), a.Name)
	case DeleteRevision:
		m.revisions = slices.DeleteFunc(m.revisions, func(r string) bool { return r == a.Name })
	case CreateClaim:
		if m.claims[a.Name] == nil {
			m.createClaim(a)
		}
	case ParkClaim:
		if c := m.claims[a.Name]; c != nil && c.UID == a.UID {
			c.Parked, c.ParkedAs, c.ParkedAt = true, a.As, m.now
		}
	case UnparkClaim:
		c := m.claims[a.Name]
		c.Parked, c.ParkedAs, c.ParkedAt = false, "", time.Time{}
	case DeleteClaim:
		c := m.claims[a.Name]
		if slices.Contains(m.voters(), entry{c.NodeID, c.dir}) {
			m.fail("claim %s of voter %d is deleted", a.Name, c.NodeID)
		}
		c.Deleting = true
	case RecordBaseline:
		m.identity.Baseline = &a.Baseline
	case RecordReplacement:
		if m.identity == nil || a.UID != m.identity.UID || a.ResourceVersion != m.identity.ResourceVersion {
			return // another writer was first
		}
		if since := m.now.Sub(m.replacedAt); len(m.identity.Replacements) > 0 && since < 10*time.Minute {
			m.fail("a second disk is replaced %s after the first", since)
		}
		m.replacedAt = a.Replacements[len(a.Replacements)-1].At
		m.identity.Replacements = slices.Clone(a.Replacements)
		m.identity.ResourceVersion = string(m.uid())
	case AddVoter, RemoveVoter:
		m.changeVoters(a)
	case CreateFormatPod:
		if m.formatPods[a.NodeID] == nil {
			m.formatPods[a.NodeID] = &FormatPod{Name: FormatPodName("orders", a.NodeID), UID: m.uid(), NodeID: a.NodeID, Claim: a.Claim, ClaimUID: a.ClaimUID, Revision: a.Revision, Phase: corev1.PodPending}
			m.formatPods[a.NodeID].Created = m.now
			m.formatsFor[m.formatPods[a.NodeID].UID] = a.Initial
			if m.want.Restore != nil {
				m.formatPods[a.NodeID].Hash = m.want.Restore.Hash
			}
		}
	case RecordFormatted:
		if c := m.claims[a.Claim]; c != nil && c.UID == a.UID {
			c.FormattedFor, c.ResourceVersion = a.UID, "marked"
		}
	case DeleteFormatPod:
		m.recoverPods = slices.DeleteFunc(m.recoverPods, func(p FormatPod) bool { return p.UID == a.UID })
		for _, p := range m.formatPods {
			if p.UID == a.UID {
				p.Terminating = true
			}
		}
	case CreateMemberPod:
		if m.pods[a.NodeID] != nil {
			return // AlreadyExists
		}
		m.pods[a.NodeID] = &modelPod{Pod: Pod{
			Name: PodName("orders", a.NodeID), UID: m.uid(), NodeID: a.NodeID, Claim: a.Claim, Revision: a.Revision, RestartedAt: a.RestartedAt,
			Created: m.now, Phase: corev1.PodPending, Grace: time.Minute, Node: "n",
		}}
	case CheckPod:
	case MarkLeaving:
		for _, p := range m.pods {
			if p.UID == a.UID {
				p.Leaving = a.Leaving
			}
		}
	case StopMembers:
		for id, p := range m.pods {
			if slices.Contains(a.Pods, PodRef{p.Name, p.UID}) {
				m.kill(id)
			}
		}
	case EvictPod:
		if m.mayEvict(a.NodeID) {
			m.remove(a.NodeID, a.UID)
		}
	case DeletePod:
		m.remove(a.NodeID, a.UID)
	case HandOff:
		m.handOff(a)
	default:
		m.fail("model doesn't know %T", a)
	}
}

// changeVoters simulates the leader's handling of POST /v1/voters. It checks that a majority remains,
// whatever the operator requests and whenever the request arrives.
func (m *model) changeVoters(a Action) {
	var leader, epoch int32
	var offset int64
	next := slices.Clone(m.voters())
	newcomer := int32(-1)
	switch a := a.(type) {
	case AddVoter:
		leader, epoch, offset, newcomer = a.Leader, a.Epoch, a.VotersOffset, a.NodeID
		pod := m.pods[a.NodeID]
		if pod == nil || !pod.Running || m.isCut(a.NodeID) || m.now.Sub(pod.caughtUp) > m.want.FetchTimeout || m.claims[pod.Claim].dir != a.DirectoryID {
			return // the member is not fetching
		}
		if slices.ContainsFunc(next, func(e entry) bool { return e.id == a.NodeID }) {
			return // a duplicate
		}
		next = append(next, entry{a.NodeID, a.DirectoryID})
	case RemoveVoter:
		leader, epoch, offset = a.Leader, a.Epoch, a.VotersOffset
		next = slices.DeleteFunc(next, func(e entry) bool { return e == entry{a.NodeID, a.DirectoryID} })
	default:
		m.fail("%T changes no voters", a)
	}
	if leader != m.leader || epoch != m.epoch || offset != m.setOffset || !m.setCommitted() || len(next) == len(m.voters()) {
		return // refused
	}
	ready := 0
	for _, id := range m.good() {
		if id != newcomer && !m.isCut(id) && slices.ContainsFunc(next, func(e entry) bool { return e.id == id }) {
			ready++
		}
	}
	if need := len(next)/2 + 1; ready < need && (newcomer < 0 || len(next) > 2) {
		return // the leader's own majority check refuses it
	}
	if _, remove := a.(RemoveVoter); remove && a.(RemoveVoter).NodeID == m.leader {
		m.fail("the leader %d is voted out without a handoff", m.leader)
	}
	m.end++
	m.changes++
	m.before, m.set, m.setOffset = m.set, next, m.end
	m.setAt, m.commitTakes = m.now.Add(m.commitTakes), 0
	if m.held() < m.committed {
		m.fail("the voters %v hold %d offsets, %d were committed", next, m.held(), m.committed)
	}
	slices.SortFunc(m.set, func(a, b entry) int { return cmp.Compare(a.id, b.id) })
}

// held is the end of the longest log that a voter has.
func (m *model) held() (end int64) {
	for _, c := range m.claims {
		if slices.Contains(m.voters(), entry{c.NodeID, c.dir}) {
			end = max(end, c.end)
		}
	}
	return end
}

// mayEvict simulates the Eviction API: it allows an eviction if the PDB of the Pod's pool does, or if
// the Pod is not ready.
func (m *model) mayEvict(id int32) bool {
	stay, ready := m.budget, 0
	if id >= v1alpha1.FirstObserverID {
		stay = int(m.want.Observers) - 1
	}
	for other, p := range m.pods {
		if v1alpha1.Pool(other) == v1alpha1.Pool(id) && p.Ready && !p.Terminating {
			ready++
		}
	}
	p := m.pods[id]
	return p == nil || !p.Ready || ready > stay
}

// remove starts to terminate a Pod for the planner. It checks that a majority remains, and that voters
// restart one at a time.
func (m *model) remove(id int32, uid types.UID) {
	p := m.pods[id]
	if p == nil || p.UID != uid {
		return
	}
	c := m.claims[p.Claim]
	if p.Running && !m.isVoter(id) && !m.setCommitted() && slices.Contains(m.before, entry{id, c.dir}) {
		m.fail("voter %d is removed before the voter set without it is committed", id)
	}
	for _, l := range m.late {
		if add, ok := l.action.(AddVoter); ok && c != nil && c.Parked && add.DirectoryID == c.dir {
			m.fail("member %d is removed for good while its vote is on its way: %+v; the set is of offset %d\n%s", id, add, m.setOffset, m)
		}
	}
	if m.isVoter(id) && len(m.voters()) > 1 && !c.PinnedTo.Gone && c.Recovery == nil { // a user has accepted a recovery
		for other, q := range m.pods {
			if m.isVoter(other) && q.Terminating {
				m.fail("one-at-a-time rule: voter %d is removed while %d is shutting down\n%s", id, other, m)
			}
		}
		others := slices.DeleteFunc(m.good(), func(g int32) bool { return g == id })
		if p.Running && len(others) < m.majority() {
			m.fail("majority rule: voter %d is removed, only %v of the others are good\n%s\n%+v", id, others, m, m.view())
		}
	}
	if p.Running && id == m.leader && len(m.voters()) > 1 {
		m.fail("leader-last rule: the leader %d is removed without a handoff", id)
	}
	m.kill(id)
}

// kill starts to terminate a Pod, without any check.
func (m *model) kill(id int32) {
	if p := m.pods[id]; p != nil && !p.Terminating {
		p.Terminating, p.TerminatingSince = true, m.now
	}
}

func (m *model) handOff(a HandOff) {
	if a.Leader != m.leader || a.Epoch != m.epoch {
		return // refused
	}
	m.handoffs++
	target := m.pods[a.Target]
	ok := slices.Contains(m.good(), a.Target)
	m.handoff = &Handoff{ID: string(m.uid()), From: a.Leader, To: a.Target, FromEpoch: a.Epoch, Succeeded: ok, Ended: m.now}
	if !ok {
		m.handoff.Reason = "the target is behind"
		return
	}
	if target.Revision != m.revision && len(m.voters()) <= m.wanted() {
		m.fail("handoff to %d, which is outdated", a.Target)
	}
	m.lead(a.Target)
}
