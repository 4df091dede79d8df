package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// When a majority of the voters' disks is gone, one log that is left can go on alone. What is lost by that nobody can know for
// sure, so a person reads a verdict and accepts it by its id. Each step after that leaves a fact: a mark on the chosen claim,
// parked claims, and the one-shot Pod that runs `quorum recover`. When the quorum has a leader, it grows by the usual rules.

// Request is a QuorumRecovery that asks for this quorum.
type Request struct {
	Name     string
	UID      types.UID
	Accepted string // id of the verdict that a person has accepted
	Complete bool
}

// Survivor is a member that answers, and where its log ends.
type Survivor struct {
	NodeID      int32
	DirectoryID string
	Epoch       int32 // of its last record; 0: its release does not tell
	End         int64
}

// Recovery is the mark on the claim whose log is kept.
type Recovery struct {
	Request types.UID `json:"request"`
	Verdict string    `json:"verdict"`
	NodeID  int32     `json:"nodeID"`         // that the member goes on with: an observer gets that of a lost voter
	Away    []int32   `json:"away,omitempty"` // lost voters whose disks would come back with their machines
	Done    bool      `json:"done,omitempty"`
}

// Verdict is what a recovery would keep and lose. Without an id there is none, and Why says why not.
type Verdict struct {
	ID      string
	Kept    Survivor
	NodeID  int32 // that it goes on with
	Claim   string
	Lost    []int32 // voters whose disks are gone
	AtLeast int64   // offsets that are lost for certain
	Unheard string  // observers that have disks and do not answer
	Why     string
}

// Judge finds the log to keep: that of the member which Raft would let lead. It is asked while a majority is lost.
func Judge(o Observation) Verdict {
	var v Verdict
	var silent []string
	for _, m := range voterSet(o) {
		switch answers := slices.ContainsFunc(o.Survivors, func(s Survivor) bool { return s.NodeID == m.id }); {
		case !o.diskThere(m):
			v.Lost = append(v.Lost, m.id)
		case !answers:
			silent = append(silent, fmt.Sprintf("%d (claim %s)", m.id, m.claim.Name))
		}
	}
	if len(silent) > 0 {
		v.Why = fmt.Sprintf("voters have disks and do not answer: %s; their logs may be better than the others. Bring them up, or delete their claims and Pods if they are gone for good", strings.Join(silent, ", "))
		return v
	}
	v.Unheard = unheardObservers(o)
	var unfit []Survivor // their claims cannot be kept
	for _, s := range o.Survivors {
		m := o.mounted(s.NodeID)
		switch {
		case m == nil:
			continue
		case m.Deleting || m.Parked:
			unfit = append(unfit, s)
			continue
		case s.Epoch == 0 && s.End > 0:
			v.Why = fmt.Sprintf("member %d runs a release that does not tell how good its log is: set spec.image to the operator's image, and delete Pod %s, which comes back with it", s.NodeID, o.pod(s.NodeID).Name)
			return v
		}
		if v.Claim == "" || o.better(s, v.Kept) {
			v.Kept, v.Claim = s, m.Name
		}
	}
	if i := slices.IndexFunc(unfit, func(s Survivor) bool { return s.Epoch == 0 && s.End > 0 || s.compare(v.Kept) > 0 }); i >= 0 {
		return Verdict{Lost: v.Lost, Why: o.howToSave(unfit[i])}
	}
	if v.Claim == "" || v.Kept.End == 0 {
		v.Claim, v.Why = "", "no member with a log answers: only a backup helps"
		if v.Unheard != "" {
			v.Why = "no member with a log answers; bring up the observers that have disks: " + v.Unheard
		}
		return v
	}
	v.NodeID = v.Kept.NodeID
	for id := int32(0); v.NodeID >= v1alpha1.FirstObserverID; id++ { // an observer gets the first id that nobody uses any more
		if c := voterClaim(o, member{id: id}); o.pod(id).idle() && (c == nil || c.Deleting || o.unmountable(c, o.pod(id))) {
			v.NodeID = id
		}
	}
	v.ID = fmt.Sprintf("%s:%d:%d", v.Kept.DirectoryID, v.Kept.Epoch, v.Kept.End)
	if c := o.Memory.Committed; cmp.Or(cmp.Compare(v.Kept.Epoch, c.Epoch), cmp.Compare(v.Kept.End, c.Offset)) < 0 {
		v.AtLeast = max(1, c.Offset-v.Kept.End)
	}
	return v
}

// howToSave is about a log that a recovery would throw away although no other has as much.
func (o Observation) howToSave(s Survivor) string {
	c := o.mounted(s.NodeID)
	keep := fmt.Sprintf("is set aside. To keep that log, run: kubectl annotate -n %s pvc %s %s-", o.Want.Namespace, c.Name, v1alpha1.AnnotationParked)
	if c.Deleting {
		keep = "is being deleted, so the disk goes with the Pod. To keep that log, first set the reclaim policy of the volume to Retain; docs/operations.md has all steps"
	}
	return fmt.Sprintf("member %d may have the best log, all before offset %d, and its claim %s %s. To give it up instead, delete Pod %s", s.NodeID, s.End, c.Name, keep, o.pod(s.NodeID).Name)
}

// unheardObservers names those whose logs could not be compared. They hold up no verdict: one may never find a node again.
func unheardObservers(o Observation) string {
	var names []string
	for _, m := range observerMembers(o) {
		if o.diskThere(m) && !slices.ContainsFunc(o.Survivors, func(s Survivor) bool { return s.NodeID == m.id }) {
			names = append(names, fmt.Sprintf("%d (claim %s)", m.id, m.claim.Name))
		}
	}
	return list(names)
}

// better: of equal logs a voter's is taken, since the member goes on as it is.
func (o Observation) better(a, b Survivor) bool {
	isVoter := func(s Survivor) int {
		if s.NodeID < v1alpha1.FirstObserverID {
			return 1
		}
		return 0
	}
	return cmp.Or(a.compare(b), cmp.Compare(isVoter(a), isVoter(b))) > 0
}

// compare orders logs as votes do.
func (s Survivor) compare(other Survivor) int {
	return cmp.Or(cmp.Compare(s.Epoch, other.Epoch), cmp.Compare(s.End, other.End))
}

// mounted is the claim that a member's Pod runs on.
func (o Observation) mounted(id int32) *Claim {
	if p := o.pod(id); p != nil {
		return o.claim(p.Claim)
	}
	return nil
}

// Sentence tells a person what a verdict means.
func (v Verdict) Sentence() string {
	lost := "maybe the newest records, those that only the lost voters had"
	if v.AtLeast > 0 {
		lost = fmt.Sprintf("for certain the records of at least %d offsets that were committed", v.AtLeast)
	}
	if v.Unheard != "" {
		lost += ". These observers do not answer and may have more, so bring them up first if you can: " + v.Unheard
	}
	return fmt.Sprintf("the log of member %d would be kept, all before offset %d of epoch %d; lost are %s", v.Kept.NodeID, v.Kept.End, v.Kept.Epoch, lost)
}

// recovering is the claim with the mark, nil if no recovery is under way.
func (o Observation) recovering() *Claim {
	i := slices.IndexFunc(o.Claims, func(c Claim) bool { return c.Recovery != nil })
	if i < 0 {
		return nil
	}
	return &o.Claims[i]
}

// changing: a recovery changes the disk, so its member must not run.
func (c *Claim) changing() bool { return c.Recovery != nil && !c.Recovery.Done }

// recoverQuorum does what a person has accepted, and nothing without that.
func recoverQuorum(o Observation) (Step, bool) {
	if o.Identity == nil || !o.Identity.Sealed {
		return Step{}, false
	}
	led := gateLeader(o).Reason == ""
	if c := o.recovering(); c != nil {
		if c.Recovery.Done {
			return afterRecovery(o, c, led)
		}
		if s, ok := cancelRecovery(o, c, led); ok {
			return s, true
		}
		return continueRecovery(o, c)
	}
	lost := majorityLost(o)
	if led || lost.Reason == "" {
		return Step{}, false
	}
	if o.Request == nil || o.Request.Complete {
		return stall(lost.Reason, "%s. %s", lost.Message, o.howToRecover())
	}
	v := Judge(o)
	switch {
	case v.ID == "":
		return stall(lost.Reason, "%s. There is no verdict: %s", lost.Message, v.Why)
	case o.Request.Accepted != v.ID:
		return stall(lost.Reason, "%s. %s", lost.Message, o.howToAccept(v))
	}
	var away []int32
	for _, m := range voterSet(o) {
		if m.claim != nil && o.unmountable(m.claim, m.pod) {
			away = append(away, m.id)
		}
	}
	c := o.claim(v.Claim)
	return do(v1alpha1.ReasonRecovering, fmt.Sprintf("the verdict %s is accepted: member %d is to go on alone", v.ID, v.Kept.NodeID),
		MarkRecovery{c.Name, c.UID, &Recovery{Request: o.Request.UID, Verdict: v.ID, NodeID: v.NodeID, Away: away}})
}

// howToRecover is what a person types to get a verdict.
func (o Observation) howToRecover() string {
	if !o.Recoverable {
		return "If the disks are gone for good: install the kind QuorumRecovery, to go on with what is left: kubectl apply --server-side -k config/crd, from this release"
	}
	return fmt.Sprintf(`If the disks are gone for good, ask what would be left: echo '{"apiVersion":"%s","kind":"QuorumRecovery","metadata":{"generateName":"%s-","namespace":"%s"},"spec":{"quorumName":"%s"}}' | kubectl create -f -`,
		v1alpha1.GroupVersion, o.Want.Name, o.Want.Namespace, o.Want.Name)
}

// howToAccept is the verdict, and what a person types to accept it.
func (o Observation) howToAccept(v Verdict) string {
	mismatch := ""
	if a := o.Request.Accepted; a != "" && a != v.ID {
		mismatch = fmt.Sprintf("spec.acceptedVerdict is %q, and the verdict is another one. ", a)
	}
	return mismatch + fmt.Sprintf(`%s. Make sure that the lost voters stay off, then accept: kubectl patch mqr -n %s %s --type merge -p '{"spec":{"acceptedVerdict":"%s"}}'`,
		strings.ToUpper(v.Sentence()[:1])+v.Sentence()[1:], o.Want.Namespace, o.Request.Name, v.ID)
}

// cancelRecovery ends a recovery that has not changed the disk yet, if a disk is back that the verdict took for lost. That disk may hold
// more than the kept one, and its voter is about to start.
func cancelRecovery(o Observation, kept *Claim, led bool) (Step, bool) {
	if !led && len(o.RecoverPods) > 0 {
		return Step{}, false
	}
	back := false
	for _, id := range kept.Recovery.Away {
		c, p := o.mounted(id), o.pod(id)
		if c == nil || c.Deleting || c.VolumeLost || c.PinnedTo.Gone || p.Terminating {
			continue
		}
		if back = true; c.Parked {
			return do(v1alpha1.ReasonRecovering, fmt.Sprintf("the disk of voter %d is back: claim %s is used again", id, c.Name), UnparkClaim{c.Name, c.UID, id})
		}
	}
	switch {
	case led:
		return do(v1alpha1.ReasonRecovering, "the quorum has a leader again: it is not recovered", MarkRecovery{Claim: kept.Name, UID: kept.UID})
	case back:
		return do(v1alpha1.ReasonRecovering, "a lost disk is back: the verdict no longer holds", MarkRecovery{Claim: kept.Name, UID: kept.UID})
	}
	return Step{}, false
}

// continueRecovery first sees to it that no lost voter can start any more, then stops the member, and has its disk changed.
func continueRecovery(o Observation, c *Claim) (Step, bool) {
	r := c.Recovery
	withdrawn := o.Request == nil || o.Request.Accepted != r.Verdict // a person has thought better of it
	if withdrawn && len(o.RecoverPods) == 0 {
		return do(v1alpha1.ReasonRecovering, "the verdict is no longer accepted; claims that were set aside stay so", MarkRecovery{Claim: c.Name, UID: c.UID})
	}
	if c.Deleting && len(o.RecoverPods) == 0 {
		return do(v1alpha1.ReasonRecovering, fmt.Sprintf("claim %s is being deleted: the verdict no longer holds", c.Name), MarkRecovery{Claim: c.Name, UID: c.UID})
	}
	if s, ok := fenceLostVoters(o, c); ok {
		return s, true
	}
	if i := slices.IndexFunc(o.Pods, func(p Pod) bool { return p.Claim == c.Name }); i >= 0 {
		p := o.Pods[i]
		if p.Terminating {
			return wait(v1alpha1.ReasonRecovering, "waiting until Pod %s has ended", p.Name)
		}
		return do(v1alpha1.ReasonRecovering, fmt.Sprintf("stopping member %d, whose log is kept", p.NodeID), DeletePod{p.Name, p.UID, p.NodeID})
	}
	i := slices.IndexFunc(o.RecoverPods, func(p FormatPod) bool { return p.ClaimUID == c.UID })
	if i < 0 {
		revision := o.Revision.Name
		if !replaceable(o) && len(o.Revisions) > 0 {
			revision = o.Revisions[len(o.Revisions)-1].Name
		}
		return do(v1alpha1.ReasonRecovering, "making the kept log that of a quorum of one voter", CreateRecoverPod{
			NodeID: c.NodeID, Claim: c.Name, ClaimUID: c.UID, Revision: revision, Verdict: r.Verdict, As: r.NodeID,
		})
	}
	switch p := o.RecoverPods[i]; {
	case p.Terminating:
		return wait(v1alpha1.ReasonRecovering, "waiting until Pod %s has ended", p.Name)
	case p.Phase == corev1.PodSucceeded:
		done := *r
		done.Done = true
		return do(v1alpha1.ReasonRecovering, fmt.Sprintf("voter %d goes on alone", r.NodeID), MarkRecovery{c.Name, c.UID, &done})
	case p.Phase == corev1.PodFailed:
		s, ok := stall(v1alpha1.ReasonRecovering, "Pod %s could not change the disk%s; trying again. kubectl logs shows why. To read the verdict anew, take spec.acceptedVerdict back", p.Name, parenthesis(p.Token, o.describeProblem(p.Problem, p.Detail, p.Claim)))
		if o.Now.Sub(p.Finished) >= formatRetry {
			s.Actions = []Action{DeleteFormatPod{p.Name, p.UID}}
			if withdrawn {
				s.Actions = append(s.Actions, MarkRecovery{Claim: c.Name, UID: c.UID})
			}
		}
		s.RequeueAfter = formatRetry
		return s, ok
	case withdrawn && p.Phase == corev1.PodPending && p.Problem != "": // one that runs, or is about to, is left to finish
		return do(v1alpha1.ReasonRecovering, fmt.Sprintf("the verdict is no longer accepted, and Pod %s has not begun", p.Name), DeleteFormatPod{p.Name, p.UID})
	case p.Phase == corev1.PodPending && o.Now.Sub(p.Created) > o.Want.MemberTimeout:
		return stall(v1alpha1.ReasonRecovering, "Pod %s does not start%s; kubectl describe pod says more. To give up, take spec.acceptedVerdict back and delete that Pod", p.Name, parenthesis(p.Problem, p.Detail))
	default:
		return wait(v1alpha1.ReasonRecovering, "waiting for Pod %s%s", p.Name, parenthesis(p.Token, p.Problem))
	}
}

// fenceLostVoters parks the claims of lost voters whose machines might come back, and removes the Pods that wait for a lost disk.
func fenceLostVoters(o Observation, kept *Claim) (Step, bool) {
	var park []Action
	for _, m := range voterSet(o) {
		if c := m.claim; c != nil && c.Name != kept.Name && !c.Deleting && o.unmountable(c, m.pod) {
			park = append(park, ParkClaim{c.Name, c.UID, c.NodeID, ParkedReplaced})
		}
	}
	if len(park) > 0 {
		return do(v1alpha1.ReasonRecovering, "setting the lost voters' claims aside", park...)
	}
	for _, m := range voterSet(o) {
		if p := m.pod; p != nil && p.Claim != kept.Name && p.idle() && (m.claim == nil || m.claim.Deleting) {
			return do(v1alpha1.ReasonRecovering, fmt.Sprintf("Pod %s waits for a lost disk", p.Name), DeletePod{p.Name, p.UID, p.NodeID})
		}
	}
	for _, id := range kept.Recovery.Away {
		if p := o.pod(id); p != nil && p.Terminating && !o.onLostNode(p) {
			return wait(v1alpha1.ReasonRecovering, "waiting until Pod %s has ended", p.Name)
		}
	}
	return Step{}, false
}

// afterRecovery clears away, once the request says that it is complete.
func afterRecovery(o Observation, c *Claim, led bool) (Step, bool) {
	for _, p := range o.RecoverPods {
		if !p.Terminating {
			return do(v1alpha1.ReasonRecovering, fmt.Sprintf("Pod %s has done its work", p.Name), DeleteFormatPod{p.Name, p.UID})
		}
	}
	switch {
	case !led:
		return wait(v1alpha1.ReasonRecovering, "voter %d is the only one now; waiting until it leads", c.NodeID)
	case o.Request == nil || o.Request.Complete:
		return do(v1alpha1.ReasonRecovering, "the quorum is recovered, and grows again", MarkRecovery{Claim: c.Name, UID: c.UID})
	}
	return wait(v1alpha1.ReasonRecovering, "voter %d leads alone", c.NodeID)
}

// Answer is what a QuorumRecovery is told: whether it is complete, why not, and the verdict while there is one.
func Answer(o Observation, step Step) (complete bool, reason, message string, v Verdict) {
	c := o.recovering()
	led := gateLeader(o).Reason == ""
	switch {
	case c != nil && c.Recovery.Done && led:
		return true, v1alpha1.ReasonRecovered, fmt.Sprintf("voter %d leads; the quorum grows to %d voters by itself", c.NodeID, o.wantedVoters()), v
	case c != nil:
		return false, v1alpha1.ReasonRecovering, step.Message, v
	case led:
		return false, v1alpha1.ReasonNotNeeded, "the quorum has a leader", v
	case o.Identity == nil || majorityLost(o).Reason == "":
		return false, v1alpha1.ReasonNotNeeded, "a majority of the voters has its disks: nothing is lost, and the quorum goes on once they run. If one is damaged for good, delete its claim and its Pod", v
	}
	if v = Judge(o); v.ID == "" {
		return false, v1alpha1.ReasonNoVerdict, v.Why, v
	}
	if step.Reason == v1alpha1.ReasonRecovering { // the mark is set in this pass
		return false, v1alpha1.ReasonRecovering, step.Message, v
	}
	return false, v1alpha1.ReasonNotAccepted, o.howToAccept(v), v
}
