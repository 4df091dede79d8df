package controllers

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/internal/poll"
	"github.com/kraft-operator/kraft-operator/controllers/internal/printable"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// backup is the state of one reconcile that concerns spec.backup.
type backup struct {
	live     *corev1.Pod // the Pod with the backup's name and the quorum's label; nil if it has another owner
	wanted   *corev1.Pod
	ip       string         // the live Pod's address; "" unless its container runs
	state    *status.Backup // the status that the Pod reports; nil if it did not respond
	warning  warning        // from the events of a pending Pod
	problem  string         // why the wanted Pod cannot be created or cannot run
	waitsFor string         // what must be created or deleted before the Pod
}

// observeBackup reads the backup's ServiceAccount and Pod. An uncached observation also requests the Pod's
// status, before that of the members, so that a slow backup cannot make their responses stale.
func (r *MetadataQuorumReconciler) observeBackup(ctx context.Context, s *scope) error {
	b, fact := &s.backup, &s.obs.Backup
	s.obs.Want.Restore = resources.RestoreWanted(s.mq)
	fact.Wanted = s.mq.Spec.Backup != nil
	if fact.Wanted {
		r.buildBackupPod(s)
		if b.wanted != nil {
			fact.Hash = b.wanted.Annotations[resources.AnnotationHash]
		}
		account, foreign, err := r.compareShared(ctx, s, resources.BackupAccount(s.mq))
		if err != nil {
			return err
		}
		fact.Account = account
		if foreign != nil {
			b.blockedBy(s.mq, string(account.Kind), foreign)
		}
	}
	pod := b.live
	if pod == nil {
		return nil
	}
	if resources.OwnershipOf(s.mq, pod) != resources.Ours {
		b.blockedBy(s.mq, string(plan.KindPod), pod)
		b.live = nil
		fact.Hash = ""
		return nil
	}
	fact.Pod = &plan.BackupPod{
		UID: pod.UID, Hash: pod.Annotations[resources.AnnotationHash], Deadline: kube.TimeOf(pod.DeletionTimestamp),
		Ended:   pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded,
		Created: pod.CreationTimestamp.Time, NoCredentials: errorCode(pod) == status.NoCredentials,
	}
	if c := containerStatus(pod); c != nil && c.State.Running != nil && pod.Status.PodIP != "" {
		b.ip, fact.Running = pod.Status.PodIP, true
	} else if why := b.whyNotRunning(); why != "" && b.problem == "" && pod.DeletionTimestamp == nil {
		b.problem = fmt.Sprintf("Pod %s is not running (%s)", pod.Name, why)
	}
	if b.ip != "" && !s.cached {
		b.state = r.Admin.Backup(ctx, poll.BackupTarget(b.ip))
	}
	return nil
}

// blockedBy notes another owner's object that has the backup's name. That of a deleted quorum is no problem: it goes away.
func (b *backup) blockedBy(mq *v1alpha1.MetadataQuorum, kind string, foreign metav1.Object) {
	if resources.OwnershipOf(mq, foreign) == resources.OldOwners {
		b.waitsFor = fmt.Sprintf("the garbage collector to delete the previous quorum's %s %s", kind, foreign.GetName())
		return
	}
	b.problem = ownershipConflict(mq, kind, foreign).Error()
}

// observeBackupProgress finds out how far the backup is behind the quorum. What no Pod reports now comes
// from the status.
func (r *MetadataQuorumReconciler) observeBackupProgress(_ context.Context, s *scope) error {
	b, fact := &s.backup, &s.obs.Backup
	if !fact.Wanted {
		return nil
	}
	if b.ip != "" && s.cached {
		var polled bool
		b.state, polled = r.poller.Backup(client.ObjectKeyFromObject(s.mq), b.ip)
		s.responsesCurrent = s.responsesCurrent && polled
	}
	fact.Committed = s.obs.Memory.Committed.Offset
	if last := s.mq.Status.Backup; last != nil {
		fact.Offset = last.Offset
		fact.Committed = cmp.Or(last.CommittedOffset, fact.Committed)
	}
	if leader := poll.LeaderOf(s.answers); leader != nil && plan.LeaderConfirmed(s.obs) {
		fact.Committed = leader.HighWatermark
		if leader.HighWatermark == leader.EpochStart+1 {
			// The last record only announces the leader. The backup may miss that of an election among stopping members.
			fact.Committed = leader.EpochStart
		}
	}
	if b.state != nil {
		fact.StoreFailing = b.state.Reason == status.BackupStoreFailing
		fact.Committed = max(fact.Committed, b.state.CommittedOffset)
		if b.state.History != "" {
			fact.Offset = b.state.Offset
		}
	} else if c := meta.FindStatusCondition(s.mq.Status.Conditions, v1alpha1.ConditionBackedUp); c != nil {
		// One missed response must not cost the records that the Pod of a hibernated quorum still holds.
		fact.StoreFailing = fact.Running && c.Reason == v1alpha1.ReasonBackupIncomplete
	}
	if c := meta.FindStatusCondition(s.mq.Status.Conditions, v1alpha1.ConditionHibernated); c != nil {
		fact.MembersStopped = c.LastTransitionTime.Time
	}
	return nil
}

func (r *MetadataQuorumReconciler) buildBackupPod(s *scope) {
	o := resources.BackupOptions{Image: r.DefaultImage, AssignedIDs: r.usersAssigned, PullSecrets: r.PullSecrets}
	if sec := s.security; sec != nil && !sec.staysPlain() {
		o.Secret = access.MemberSecret(s.mq.Name, v1alpha1.BackupNodeID)
		if _, exists := sec.facts.Secrets[o.Secret]; !exists {
			s.backup.waitsFor = "Secret " + o.Secret
			return
		}
	}
	var err error
	if s.backup.wanted, err = resources.BackupPod(s.mq, o); err != nil {
		s.backup.problem = err.Error()
	}
}

// whyNotRunning returns "" for a Pod that is only starting.
func (b *backup) whyNotRunning() string {
	if message := exitMessage(b.live); message != "" {
		return message
	}
	word, sentence := problem(b.live)
	if word == "" { // some causes, such as a missing Secret, appear only in events
		word, sentence = b.warning.word, b.warning.sentence
	}
	return strings.TrimSuffix(word+": "+sentence, ": ")
}

// exitMessage returns the last termination message without its error code.
func exitMessage(pod *corev1.Pod) string {
	_, message := splitErrorCode(terminationMessage(pod))
	return printable.Note(resources.HideCredentials(message))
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
	return client.IgnoreNotFound(r.Delete(ctx, kube.PodRef(s.mq, plan.BackupPodName(s.mq.Name)), options...))
}
