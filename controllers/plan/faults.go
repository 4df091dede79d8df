package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// errorCodes are the error codes with which a member exits on a fatal error (see package quorum/server).
// Only these codes are accepted, so that the termination message of another program cannot become a
// condition reason.
var errorCodes = []string{
	"CLUSTER_ID_MISMATCH", "CONFIG_INVALID", "DIRECTORY_ID_MISMATCH", "DIR_LOCKED", "DISK_FULL", "DISK_IO_ERROR",
	"INCONSISTENT_STATE", "LISTEN_FAILED", "LOG_CORRUPT", "NODE_ID_MISMATCH", "NOT_AUTHORIZED", "NOT_FORMATTED",
	"NOT_WRITABLE", "PORT_IN_USE", "SNAPSHOT_MISSING", "STATE_FILE_CORRUPT", "TOPIC_ID_MISMATCH", "TOPIC_NAME_MISMATCH",
	"TRUNCATION_BELOW_HW", "UNKNOWN_RECORD",
}

// errorCodeReason converts an error code to a condition reason: LOG_CORRUPT becomes LogCorrupt. It returns
// "" for an unknown code.
func errorCodeReason(code string) string {
	if !slices.Contains(errorCodes, code) {
		return ""
	}
	var reason strings.Builder
	for word := range strings.SplitSeq(code, "_") {
		switch word {
		case "ID", "IO", "HW":
			reason.WriteString(word)
		default:
			reason.WriteString(word[:1] + strings.ToLower(word[1:]))
		}
	}
	return reason.String()
}

// belowReserve is the message for a member whose disk is full.
const belowReserve = "its disk has less free space than its reserve, so it appends nothing"

// fault returns the error that a member reports and that keeps it from storing records, as a condition
// reason and as text. Both are empty if it reports none.
func (o Observation) fault(p *Pod) (reason, text string) {
	switch {
	case p == nil:
		return "", ""
	case !p.Running:
		if reason := errorCodeReason(p.ErrorCode); reason != "" {
			return reason, p.ExitError()
		}
	case o.View != nil && slices.Contains(o.View.BelowReserve, p.NodeID):
		return v1alpha1.ReasonDiskFull, belowReserve
	}
	return "", ""
}

// Fault returns the error that a member reports and that keeps it from storing records, or "".
func Fault(o Observation, nodeID int32) string {
	_, text := o.fault(o.pod(nodeID))
	return text
}

// notReadyCause explains why a Pod is not ready. The member's own error takes precedence over what the
// kubelet or the scheduler reports. The text is empty if the cause is unknown.
func (o Observation) notReadyCause(p *Pod) (reason, text string) {
	switch {
	case p.Ready:
		return "", ""
	case p.Silent:
		return v1alpha1.ReasonNodeNotReady, silentNode(p.Node)
	case o.outOfService(p):
		return v1alpha1.ReasonNodeNotReady, o.outOfServiceAdvice(o.claim(p.Claim))
	}
	if reason, text := o.fault(p); text == belowReserve {
		return reason, text + "; " + o.spaceAdvice(p.Claim)
	} else if reason != "" {
		return reason, text
	}
	if m := (member{id: p.NodeID, pod: p, claim: o.claim(p.Claim)}); p.unplaced() && m.stranded() && !LeaderConfirmed(o) {
		return v1alpha1.ReasonMemberNotReady, o.strandedWithoutLeader(m)
	}
	if p.ErrorCode != "" && !p.Running {
		return v1alpha1.ReasonMemberNotReady, p.ExitError()
	}
	return v1alpha1.ReasonMemberNotReady, o.describeProblem(p.Problem, p.Detail, p.Claim)
}

// ExitError returns the error with which the member has exited, or "".
func (p *Pod) ExitError() string {
	if p.ErrorText == "" {
		return p.ErrorCode
	}
	return p.ErrorCode + ": " + p.ErrorText
}

// WaitsFor says what an unready Pod is waiting for, or returns "". Unlike notReadyCause, this is normal for a while, and so
// does not stall the quorum before rollout.memberTimeout.
func WaitsFor(o Observation, p *Pod) string {
	var causes []string
	if o.View != nil {
		if e, reported := o.View.PeerErrors[p.NodeID]; reported {
			causes = append(causes, "it "+e.describe(o))
		}
	}
	if p.UnreadyContainer != "" {
		causes = append(causes, fmt.Sprintf("container %s is not ready", p.UnreadyContainer))
	}
	return strings.Join(causes, "; ")
}

// ProblemVolumeNotBound is the Problem of a Pod whose PVC reports one, while the scheduler still waits.
const ProblemVolumeNotBound = "VolumeNotBound"

// ProblemNoProvisioner starts the Problem of a PVC whose storage driver does not respond. It is the reason of the
// event that names the driver.
const ProblemNoProvisioner = "ExternalProvisioning"

func (c *Claim) lacksProvisioner() bool {
	return c.Pending && strings.HasPrefix(c.Problem, ProblemNoProvisioner)
}

// describeProblem formats what the kubelet or the scheduler reports about a Pod. It adds what the Pod's
// PVC reports, and names the fields of the spec that may be wrong.
func (o Observation) describeProblem(problem, detail, claim string) string {
	text := problem
	if problem != "" && detail != "" {
		text += ": " + detail
	}
	c := o.claim(claim)
	unschedulable := problem == corev1.PodReasonUnschedulable
	switch {
	case c != nil && problem != "" && c.lacksProvisioner():
		text += fmt.Sprintf("; PVC %s has no volume%s; install the storage driver of StorageClass %s, or set another spec.storage.storageClassName",
			c.Name, parenthesis(c.Problem), c.Class)
	case c != nil && c.Pending && problem != "" && (c.Problem != "" || strings.Contains(detail, "PersistentVolumeClaim")):
		text += fmt.Sprintf("; PVC %s has no volume%s; check storageClassName (%s), accessMode and size in spec.storage",
			c.Name, parenthesis(c.Problem), cmp.Or(c.Class, "not set, and the cluster has no default"))
	case unschedulable && c != nil && c.Class == "" && c.Mode != "" && c.Volume == 0:
		text += fmt.Sprintf("; PVC %s names no StorageClass, and the cluster has no default", c.Name)
	case unschedulable && strings.Contains(detail, "selector"):
		text += "; check nodeSelector and affinity in the podTemplate"
	case isImageProblem(problem) && detail != "":
		text += "; check spec.image and the image pull secrets"
	}
	return text
}

func isImageProblem(problem string) bool {
	return slices.Contains([]string{"ErrImagePull", "ImagePullBackOff", "InvalidImageName"}, problem)
}

// silentNode tells the user what to do about an unreachable node. It never advises only force-deleting
// the Pod: the process may still run, and would vote alongside its replacement.
func silentNode(node string) string {
	return fmt.Sprintf("node %s is unreachable. If it comes back, nothing is lost. If it will not, make sure that the machine is off, "+
		"because a voter on it could still vote. Then run %s, or %s", node,
		shellquote.Command("kubectl taint node %s node.kubernetes.io/out-of-service=nodeshutdown:NoExecute", node),
		shellquote.Command("kubectl delete node %s", node))
}

// unhealthyVoter names a voter that does not contribute to commits for a known cause. It skips the
// voter whose node ID is except. A lost disk is reported first, because waiting does not fix it.
func unhealthyVoter(o Observation, except int32) Finding {
	if lost := lostDisk(o); lost.Reason != "" {
		return lost
	}
	for _, m := range voterSet(o) {
		if m.id == except || m.pod == nil || o.contributes(m) {
			continue
		}
		if reason, why := o.notReadyCause(m.pod); why != "" {
			stalled := !slices.Contains(slowProblems, m.pod.Problem) || o.outOfService(m.pod) || o.unready(m.pod) > o.Want.MemberTimeout
			return Finding{
				Subject: checkMember.about(m.id), Reason: reason, Stalled: stalled, NormalAtStart: !stalled,
				Message: fmt.Sprintf("Pod %s is not ready: %s", m.pod.Name, why),
			}
		}
	}
	return Finding{}
}

// majorityLost reports that so many voters have lost their disks that the quorum cannot recover by
// itself. It reports nothing until the identity record is sealed, because a missing PVC is then
// recreated.
func majorityLost(o Observation) Finding {
	if !o.Identity.Sealed {
		return Finding{}
	}
	vs := voterSet(o)
	kept := 0
	var warnings strings.Builder
	for _, m := range vs {
		if !o.diskThere(m) {
			continue
		}
		kept++
		if m.claim.Deleting {
			fmt.Fprintf(&warnings, ". Do not delete Pod %s: its PVC %s is being deleted, so the disk would be deleted with it",
				m.pod.Name, m.claim.Name)
		}
	}
	need := majorityOf(len(vs))
	if kept >= need {
		return Finding{}
	}
	next := "the operator waits for your decision"
	switch {
	case o.NamespaceDeleting:
		next = namespaceDeleting
	case o.recovering() != nil:
		next = "a recovery has been accepted"
	}
	return Finding{
		Reason: v1alpha1.ReasonMajorityLost, Stalled: true,
		Message: fmt.Sprintf("%d of %d voters have their disks, %d needed: a majority of disks is gone; %s%s", kept, len(vs), need, next, warnings.String()),
	}
}

// DisksLost reports whether a quorum that has run lacks the disks to go on by itself.
func DisksLost(o Observation) bool {
	if o.Identity == nil {
		return o.Memory.Bootstrapped && !slices.ContainsFunc(o.Claims, func(c Claim) bool { return !c.Deleting })
	}
	return majorityLost(o).Cause() == Present
}

// diskThere reports whether the disk recorded in the voter set is still usable. The disk of a PVC that
// is being deleted is usable while its Pod holds it.
func (o Observation) diskThere(m member) bool {
	if m.claim == nil {
		return false
	}
	lost := m.claim.VolumeLost || o.unmountable(m.claim, m.pod) || o.emptied(m.id)
	released := m.claim.Deleting && !m.pod.existsNotTerminating()
	return !lost && !released
}

func (o Observation) emptied(id int32) bool {
	return o.View != nil && slices.Contains(o.View.Emptied, id)
}

// NoMajority explains why no majority of voters can append: disks are lost, members report errors, or
// Pods do not run. It does not consider elections. The zero value means that a majority can append.
func NoMajority(o Observation) Finding {
	vs, able := voterSet(o), 0
	reason := ""
	var faults []string
	for _, m := range vs {
		why, text := o.fault(m.pod)
		if (m.pod != nil && m.pod.Silent) || o.outOfService(m.pod) {
			why, text = o.notReadyCause(m.pod)
		}
		switch {
		case why != "":
			reason = cmp.Or(reason, why)
			faults = append(faults, fmt.Sprintf("voter %s: %s", o.podName(m.id), text))
		case m.pod != nil && m.pod.Running && !o.emptied(m.id):
			able++
		}
	}
	need := majorityOf(len(vs))
	if able >= need {
		return Finding{}
	}
	if lost := majorityLost(o); lost.Reason != "" {
		return lost
	}
	message := fmt.Sprintf("%d of %d voters run and can append, %d needed", able, len(vs), need)
	if able+len(faults) >= need { // without these errors there would be a majority
		return Finding{Reason: reason, Message: message + "; " + strings.Join(faults, "; ")}
	}
	return Finding{Reason: v1alpha1.ReasonNoMajorityReady, Message: message, NormalAtStart: true}
}
