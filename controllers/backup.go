package controllers

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// Reasons of the events that say where a new quorum's data came from.
const (
	eventRestored     = "Restored"
	eventStartedEmpty = "StartedEmpty"
	eventNotRestored  = "NotRestored"
)

// backup is the state of one reconcile that concerns spec.backup.
type backup struct {
	live    *corev1.Pod // the Pod with the backup's name and the quorum's label; nil if it has another owner
	wanted  *corev1.Pod
	state   *status.Backup // the status that the Pod reports; nil if it did not respond
	problem string         // why the wanted Pod does not exist or does not run
}

// observeBackup reads the backup's ServiceAccount, Pod and status. It runs before the members are
// polled, so that a slow backup cannot make their status stale.
func (r *MetadataQuorumReconciler) observeBackup(ctx context.Context, s *scope) error {
	b, fact := &s.backup, &s.obs.Backup
	s.obs.Want.Restore = resources.RestoreWanted(s.mq)
	if fact.Wanted = s.mq.Spec.Backup != nil; fact.Wanted {
		if r.buildBackupPod(s); b.wanted != nil {
			fact.Hash = b.wanted.Annotations[resources.AnnotationHash]
		}
		if last := s.mq.Status.Backup; last != nil {
			fact.Offset = last.Offset
		}
		account, foreign, err := r.compareShared(ctx, s, resources.BackupAccount(s.mq))
		if err != nil {
			return err
		}
		if fact.Account = account; foreign != nil {
			b.problem = ownershipConflict(s.mq, string(account.Kind), foreign).Error()
		}
	}
	pod := b.live
	if pod == nil {
		return nil
	}
	if conflict := ownershipConflict(s.mq, string(plan.KindPod), pod); conflict != nil {
		b.live, b.problem, fact.Hash = nil, conflict.Error(), ""
		return nil //nolint:nilerr // BackedUp reports it
	}
	fact.Pod = &plan.BackupPod{
		UID: pod.UID, Hash: pod.Annotations[resources.AnnotationHash], Deadline: timeOf(pod.DeletionTimestamp),
		Ended: pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded,
	}
	if c := containerStatus(pod); c != nil && c.State.Running != nil && pod.Status.PodIP != "" {
		if b.state = r.Admin.Backup(ctx, Target{NodeID: v1alpha1.BackupNodeID, IP: pod.Status.PodIP}); b.state != nil && b.state.History != "" {
			fact.Offset = b.state.Offset
		}
	} else if b.problem == "" {
		b.problem = fmt.Sprintf("Pod %s is not running%s", pod.Name, parenthesis(r.whyNotRunning(ctx, s, pod)))
	}
	return nil
}

func (r *MetadataQuorumReconciler) buildBackupPod(s *scope) {
	o := resources.BackupOptions{Image: r.DefaultImage, AssignedIDs: r.usersAssigned, PullSecrets: r.PullSecrets}
	if sec := s.security; sec != nil && !sec.staysPlain() {
		o.Secret = access.MemberSecret(s.mq.Name, v1alpha1.BackupNodeID)
		if _, exists := sec.facts.Secrets[o.Secret]; !exists {
			if s.backup.live == nil {
				s.backup.problem = "the backup waits for Secret " + o.Secret
			}
			return
		}
	}
	var err error
	if s.backup.wanted, err = resources.BackupPod(s.mq, o); err != nil {
		s.backup.problem = err.Error()
	}
}

func (r *MetadataQuorumReconciler) whyNotRunning(ctx context.Context, s *scope, pod *corev1.Pod) string {
	if message := exitMessage(pod); message != "" {
		return message
	}
	word, sentence := problem(pod)
	if word == "" && s.obs.Now.Sub(pod.CreationTimestamp.Time) >= warningPeriod {
		// Some causes, such as a missing Secret, appear only in events.
		ctx, cancel := context.WithTimeout(ctx, warningTimeout)
		defer cancel()
		word, sentence = r.lastWarning(ctx, pod.Namespace, pod.UID)
	}
	return strings.TrimSuffix(word+": "+sentence, ": ")
}

// exitMessage returns the last termination message without its error code.
func exitMessage(pod *corev1.Pod) string {
	return shortNote(strings.TrimPrefix(strings.TrimSpace(terminationMessage(pod)), token(pod)+": "))
}

// restoredFrom returns what the members report about a restore. known is false if no member has that
// information yet.
func restoredFrom(responses []*status.Member) (restored *status.Restored, known bool) {
	for _, m := range responses {
		// A member learns of a restore from a committed record in its log. So silence means "not restored"
		// only once the member has committed in this epoch, and runs a release that reports restores.
		if m.Restored != nil || m.EpochCommitted && access.Since030(m) {
			restored, known = cmp.Or(restored, m.Restored), true
		}
	}
	return restored, known
}

func restoredFact(responses []*status.Member) *plan.Restored {
	switch restored, known := restoredFrom(responses); {
	case !known:
		return nil
	case restored == nil:
		return &plan.Restored{}
	default:
		return &plan.Restored{Request: restored.Request, History: restored.History}
	}
}

// createFormatPod formats or restores, as the identity record says.
func (r *MetadataQuorumReconciler) createFormatPod(ctx context.Context, s *scope, a plan.CreateFormatPod) error {
	return r.createPod(ctx, s, a.Revision, func(from *resources.Stored) *corev1.Pod {
		if plan.Restores(a.Initial) {
			return resources.RestorePod(s.mq, from, a, r.DefaultImage, r.usersAssigned)
		}
		return resources.FormatPod(s.mq, from, a)
	})
}

// keepFailure saves the error of a backup action for the condition BackedUp. It returns nil, so that
// the error does not affect the condition Ready.
func (b *backup) keepFailure(err error) error {
	if err != nil {
		b.problem = err.Error()
	}
	return nil
}

func (r *MetadataQuorumReconciler) applyBackupAccount(ctx context.Context, s *scope, a plan.ApplyBackupAccount) error {
	if a.UID == "" {
		return r.create(ctx, s.mq, resources.BackupAccount(s.mq))
	}
	return r.apply(ctx, resources.BackupAccount(s.mq), a.UID)
}

func (r *MetadataQuorumReconciler) deleteBackupPod(ctx context.Context, s *scope, a plan.DeleteBackupPod) error {
	options := []client.DeleteOption{client.Preconditions{UID: &a.UID}}
	if a.Force {
		options = append(options, client.GracePeriodSeconds(0))
	}
	return client.IgnoreNotFound(r.Delete(ctx, podOf(s.mq, plan.BackupPodName(s.mq.Name)), options...))
}

// reportBackup sets status.backup, status.restore and the condition BackedUp.
func reportBackup(next *v1alpha1.MetadataQuorumStatus, s *scope) {
	if restored, known := restoredFrom(s.answers); restored != nil {
		next.Restore = &v1alpha1.RestoreStatus{
			History: restored.History, Time: timePointer(restored.Time), Offset: restored.Offset, NextOffset: restored.NextOffset,
		}
	} else if known {
		next.Restore = nil
	}
	if s.mq.Spec.Backup == nil {
		next.Backup = nil
		meta.RemoveStatusCondition(&next.Conditions, v1alpha1.ConditionBackedUp)
		return
	}
	if state := s.backup.state; state != nil && state.History != "" {
		next.Backup = backupStatus(state, next.Backup)
	}
	c := backedUp(s)
	c.Type, c.Message = v1alpha1.ConditionBackedUp, shortNote(c.Message)
	c.ObservedGeneration, c.LastTransitionTime = s.mq.Generation, metav1.NewTime(s.obs.Now)
	meta.SetStatusCondition(&next.Conditions, c)
}

func backupStatus(state *status.Backup, last *v1alpha1.BackupStatus) *v1alpha1.BackupStatus {
	next := &v1alpha1.BackupStatus{
		History: state.History, Offset: state.Offset, Time: timePointer(state.Time), VerifiedTime: timePointer(state.VerifiedTime),
	}
	if !state.OldestTime.IsZero() { // round up, so that the reported time can be restored
		next.OldestTime = timePointer(state.OldestTime.Add(time.Second - 1))
	}
	if last != nil && last.History == next.History {
		next.OldestTime, next.VerifiedTime = cmp.Or(next.OldestTime, last.OldestTime), cmp.Or(next.VerifiedTime, last.VerifiedTime)
		if last.Offset == next.Offset { // keep the old time, so that an idle quorum causes no status writes
			next.Time = last.Time
		}
	}
	return next
}

func backedUp(s *scope) metav1.Condition {
	b, fact := &s.backup, s.obs.Backup
	not := func(reason, message string) metav1.Condition {
		return metav1.Condition{Status: metav1.ConditionFalse, Reason: reason, Message: message}
	}
	switch waitsFor := plan.BackupWaitsFor(s.obs); {
	case b.problem != "":
		return not(v1alpha1.ReasonBackupNotRunning, b.problem)
	case fact.Pod == nil && s.obs.Want.Paused:
		return not(v1alpha1.ReasonBackupNotRunning, "the backup has no Pod, and spec.paused is set")
	case fact.Pod == nil && waitsFor != "":
		return not(v1alpha1.ReasonBackupNotRunning, "the backup waits for "+waitsFor)
	case fact.Pod == nil:
		return not(status.BackupStarting, "creating the backup's Pod")
	case b.state == nil:
		c := not(v1alpha1.ReasonBackupNotRunning, fmt.Sprintf("Pod %s does not respond to the operator", b.live.Name))
		c.Status = metav1.ConditionUnknown
		return c
	case b.state.Reason != status.BackupCurrent:
		return not(knownBackupReason(b.state.Reason), b.state.Message)
	case fact.Hash != "" && fact.Pod.Hash != fact.Hash: // the outdated Pod may still write to the previous location
		return not(status.BackupStarting, "replacing the backup's Pod")
	}
	return metav1.Condition{Status: metav1.ConditionTrue, Reason: b.state.Reason, Message: b.state.Message}
}

// knownBackupReason returns the reason that the backup's Pod reports if the operator knows it, and a
// generic one otherwise. An arbitrary string could make the API server reject the whole status.
func knownBackupReason(reason string) string {
	switch reason {
	case status.BackupStarting, status.BackupNotFollowing, status.BackupStoreFailing, status.BackupCheckFailed,
		status.BackupAmbiguous, status.BackupClockWrong, status.BackupCannotDelete:
		return reason
	}
	return v1alpha1.ReasonBackupNotRunning
}

// observeBackedUp exports the metric for the condition BackedUp. Quorums without a backup get no
// series, so that they trigger no alert.
func observeBackedUp(mq *v1alpha1.MetadataQuorum, s *v1alpha1.MetadataQuorumStatus) {
	switch c := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionBackedUp); {
	case c == nil:
		conditionGauge.DeleteLabelValues(mq.Namespace, mq.Name, v1alpha1.ConditionBackedUp)
	case c.Status == metav1.ConditionTrue:
		conditionGauge.WithLabelValues(mq.Namespace, mq.Name, c.Type).Set(1)
	default:
		conditionGauge.WithLabelValues(mq.Namespace, mq.Name, c.Type).Set(0)
	}
}

// announceRestore says where the data of a newly formed quorum with spec.restore came from.
func (r *MetadataQuorumReconciler) announceRestore(s *scope) {
	switch restored, known := restoredFrom(s.answers); {
	case s.mq.Spec.Restore == nil:
	case !plan.RanRestore(s.obs):
		r.event(s.mq, nil, corev1.EventTypeWarning, eventNotRestored, actionFormat, "spec.restore was not used, because the quorum has PVCs")
	case restored != nil:
		r.event(s.mq, nil, corev1.EventTypeNormal, eventRestored, actionFormat, "restored history %s as of %s, up to offset %d",
			restored.History, restored.Time.Format(time.RFC3339), restored.Offset)
	case known:
		r.event(s.mq, nil, corev1.EventTypeWarning, eventStartedEmpty, actionFormat, "the backup location is empty, so the quorum started empty")
	}
}
