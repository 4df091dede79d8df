package resources

import (
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// RestoreAccount builds the ServiceAccount of spec.restore. Without restore.from it is the backup's.
func RestoreAccount(mq *v1alpha1.MetadataQuorum) Object {
	name, location := restoreLocation(mq)
	return storeAccount(mq, name, location)
}

// restoreLocation returns the location to restore, and the ServiceAccount that can read it.
func restoreLocation(mq *v1alpha1.MetadataQuorum) (account string, l *v1alpha1.BackupLocation) {
	if from := mq.Spec.Restore.From; from != nil {
		return mq.Name + "-restore", from
	}
	return plan.BackupPodName(mq.Name), &mq.Spec.Backup.BackupLocation // the CRD requires one of the two
}

// RestoreWanted converts spec.restore for the planner.
func RestoreWanted(mq *v1alpha1.MetadataQuorum) *plan.Restore {
	r := mq.Spec.Restore
	if r == nil || r.From == nil && mq.Spec.Backup == nil {
		return nil
	}
	_, location := restoreLocation(mq)
	want := &plan.Restore{Hash: hashOf(location, restoreArgs(mq)), Specific: r.History != nil || r.ToTime != nil || r.ToOffset != nil}
	var toTime time.Time
	var toOffset int64
	if r.ToTime != nil {
		toTime = r.ToTime.Time
	}
	if r.ToOffset != nil {
		toOffset = *r.ToOffset
	}
	if r.History != nil {
		want.History = *r.History
	}
	if r.ValidUntil != nil {
		want.ValidUntil = r.ValidUntil.Time
	}
	want.Request = status.RestoreRequest(toTime, toOffset)
	return want
}

// restoreArgs returns the arguments of `quorum restore` that select which backup to restore, and up to
// which time or offset.
func restoreArgs(mq *v1alpha1.MetadataQuorum) (args []string) {
	r := mq.Spec.Restore
	if r.History != nil {
		args = append(args, "--history="+*r.History)
	} else if r.From == nil {
		args = append(args, "--own="+backupOwner(mq))
	}
	if r.ToTime != nil {
		args = append(args, "--to-time="+r.ToTime.UTC().Format(time.RFC3339Nano))
	}
	if r.ToOffset != nil {
		args = append(args, "--to-offset="+strconv.FormatInt(*r.ToOffset, 10))
	}
	if r.IfEmpty != nil && *r.IfEmpty == v1alpha1.IfEmptyStartEmpty {
		args = append(args, "--if-empty=start")
	}
	return args
}

// RestorePod builds the format Pod of a restored quorum's first voter. It runs the operator's image.
func RestorePod(mq *v1alpha1.MetadataQuorum, s *Stored, a plan.CreateFormatPod, image string, assignedIDs bool) *corev1.Pod {
	pod := FormatPod(mq, s, a)
	UnsetAssignedIDs(mq, pod, assignedIDs)
	account, location := restoreLocation(mq)
	pod.Spec.ServiceAccountName = account
	pod.Annotations[AnnotationHash] = RestoreWanted(mq).Hash
	if location.ClaimName != nil {
		pod.Spec.SecurityContext.FSGroupChangePolicy = new(corev1.FSGroupChangeOnRootMismatch)
	}
	args := slices.Concat([]string{"restore"}, mountLocation(pod, location), restoreArgs(mq), []string{
		"--config=" + configDir + "/" + configFile, "--cluster-id=" + a.Cluster, "--directory-id=" + a.Initial[0].DirectoryID,
	})
	pod.Spec.Containers[0].Image, pod.Spec.Containers[0].Args = image, args
	return pod
}
