package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// tokens are the words with which a member's process ends on a fault (docs of package quorum/server). A closed list: any
// other image may end with any word, and none of them may look like a reason of ours.
var tokens = []string{
	"CLUSTER_ID_MISMATCH", "CONFIG_INVALID", "DIRECTORY_ID_MISMATCH", "DIR_LOCKED", "DISK_FULL", "DISK_IO_ERROR",
	"INCONSISTENT_STATE", "LISTEN_FAILED", "LOG_CORRUPT", "NODE_ID_MISMATCH", "NOT_AUTHORIZED", "NOT_FORMATTED",
	"NOT_WRITABLE", "PORT_IN_USE", "SNAPSHOT_MISSING", "STATE_FILE_CORRUPT", "TOPIC_ID_MISMATCH", "TOPIC_NAME_MISMATCH",
	"TRUNCATION_BELOW_HW", "UNKNOWN_RECORD",
}

// tokenReason is a token as a condition reason, LOG_CORRUPT as LogCorrupt; "" for a word that is none of ours.
func tokenReason(token string) string {
	if !slices.Contains(tokens, token) {
		return ""
	}
	var reason strings.Builder
	for word := range strings.SplitSeq(token, "_") {
		switch word {
		case "ID", "IO", "HW":
			reason.WriteString(word)
		default:
			reason.WriteString(word[:1] + strings.ToLower(word[1:]))
		}
	}
	return reason.String()
}

// belowReserve is what a member without room is said to be.
const belowReserve = "its disk has less free space than its reserve, so it appends nothing"

// fault is what keeps a member from storing records, by its own word: as a condition reason, and as text. Empty: it has
// told of none.
func (o Observation) fault(p *Pod) (reason, text string) {
	switch {
	case p == nil:
		return "", ""
	case !p.Running:
		if reason := tokenReason(p.Token); reason != "" {
			return reason, p.Token
		}
	case o.View != nil && slices.Contains(o.View.BelowReserve, p.NodeID):
		return v1alpha1.ReasonDiskFull, belowReserve
	}
	return "", ""
}

// Fault is what keeps a member from storing records, by its own word; "" if it has told of nothing.
func Fault(o Observation, nodeID int32) string {
	_, text := o.fault(o.pod(nodeID))
	return text
}

// notReadyCause is why a Pod isn't well: by its process's own word if there is one, else by the kubelet's or the scheduler's.
// The text is empty if nobody has said anything.
func (o Observation) notReadyCause(p *Pod) (reason, text string) {
	switch {
	case p.Ready:
		return "", ""
	case p.Silent:
		return v1alpha1.ReasonNodeNotReady, silentNode(p.Node)
	}
	if reason, text := o.fault(p); reason != "" {
		return reason, text
	}
	if p.Token != "" && !p.Running {
		return v1alpha1.ReasonMemberNotReady, p.Token
	}
	return v1alpha1.ReasonMemberNotReady, o.describeProblem(p.Problem, p.Detail, p.Claim)
}

// describeProblem is what kubelet or scheduler say of a Pod, and what they leave out: that a claim waits for a class.
func (o Observation) describeProblem(problem, detail, claim string) string {
	text := problem
	if problem != "" && detail != "" {
		text += ": " + detail
	}
	if c := o.claim(claim); problem == corev1.PodReasonUnschedulable && c != nil && c.Class == "" && c.Mode != "" && c.Volume == 0 {
		text += fmt.Sprintf("; claim %s names no StorageClass, and the cluster has no default", c.Name)
	}
	return text
}

// silentNode is what to do about a node that no longer answers. Never only to force the deletion of the Pod: the process
// may run on, and would vote beside its successor.
func silentNode(node string) string {
	return fmt.Sprintf("node %s no longer answers. If it comes back, nothing is lost. If it never will: make sure that the machine is off, since a voter on it could still vote, then kubectl taint node %s node.kubernetes.io/out-of-service=nodeshutdown:NoExecute, or kubectl delete node %s", node, node, node)
}

// unhealthyVoter names a voter that doesn't count, other than one, and why, if anybody has said so. A lost disk goes first: no
// time mends it.
func unhealthyVoter(o Observation, except int32) Refusal {
	if lost := lostDisk(o); lost.Reason != "" {
		return lost
	}
	for _, m := range voterSet(o) {
		if m.id == except || m.pod == nil || o.contributes(m) {
			continue
		}
		if reason, why := o.notReadyCause(m.pod); why != "" {
			return Refusal{Reason: reason, Stalled: true, Message: fmt.Sprintf("Pod %s is not ready: %s", m.pod.Name, why)}
		}
	}
	return Refusal{}
}

// majorityLost: too few voters have the disk that the voter set knows for the quorum ever to come back by itself. Claims
// that are missing before the seal are not made yet.
func majorityLost(o Observation) Refusal {
	if !o.Identity.Sealed {
		return Refusal{}
	}
	vs, kept, warnings := voterSet(o), 0, ""
	for _, m := range vs {
		if !o.diskThere(m) {
			continue
		}
		if kept++; m.claim.Deleting {
			warnings += fmt.Sprintf(". Do not delete Pod %s: its claim %s is being deleted, so that disk would go with it", m.pod.Name, m.claim.Name)
		}
	}
	need := len(vs)/2 + 1
	if kept >= need {
		return Refusal{}
	}
	next := "nothing is done without a person"
	if o.recovering() != nil {
		next = "a person has accepted a recovery"
	}
	return Refusal{
		Reason: v1alpha1.ReasonMajorityLost, Stalled: true,
		Message: fmt.Sprintf("%d of %d voters have their disks, %d needed: a majority of disks is gone; %s%s", kept, len(vs), need, next, warnings),
	}
}

// diskThere: the disk that the voter set knows can still be used. That of a claim that is being deleted can, as long as its
// Pod holds it.
func (o Observation) diskThere(m member) bool {
	return m.claim != nil && !m.claim.VolumeLost && !o.unmountable(m.claim, m.pod) && !o.emptied(m.id) && (!m.claim.Deleting || (m.pod != nil && !m.pod.Terminating))
}

func (o Observation) emptied(id int32) bool {
	return o.View != nil && slices.Contains(o.View.Emptied, id)
}

// NoMajority is why no majority of voters can append, as far as it lies with them and not with an election: disks that are
// gone, faults that they tell of, or Pods that don't run. The zero value: one can.
func NoMajority(o Observation) Refusal {
	vs, able := voterSet(o), 0
	reason := ""
	var faults []string
	for _, m := range vs {
		why, text := o.fault(m.pod)
		if m.pod != nil && m.pod.Silent {
			why, text = o.notReadyCause(m.pod)
		}
		switch {
		case why != "":
			reason = cmp.Or(reason, why)
			faults = append(faults, fmt.Sprintf("voter %d: %s", m.id, text))
		case m.pod != nil && m.pod.Running && !o.emptied(m.id):
			able++
		}
	}
	need := len(vs)/2 + 1
	if able >= need {
		return Refusal{}
	}
	if lost := majorityLost(o); lost.Reason != "" {
		return lost
	}
	message := fmt.Sprintf("%d of %d voters run and can append, %d needed", able, len(vs), need)
	if able+len(faults) >= need { // they are the cause: without them there would be a majority
		return Refusal{Reason: reason, Message: message + "; " + strings.Join(faults, "; ")}
	}
	return Refusal{Reason: v1alpha1.ReasonNoMajorityReady, Message: message}
}
