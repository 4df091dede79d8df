package resources

import (
	"cmp"
	"maps"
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
	want := &plan.Restore{
		Hash:     hashOf(location, restoreArgs(mq), OwnLocation(mq), storeAccess(mq)),
		Specific: r.History != nil || r.ToTime != nil || r.ToOffset != nil,

		MayStartEmpty:    r.IfEmpty != nil && *r.IfEmpty == v1alpha1.IfEmptyStartEmpty,
		SkipsOwnLocation: restoresFromElsewhere(mq) && OwnLocation(mq) == nil,
	}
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
	pod := oneShotPod(mq, s, a)
	UnsetAssignedIDs(mq, pod, assignedIDs)
	account, location := restoreLocation(mq)
	pod.Spec.ServiceAccountName = account
	pod.Annotations[AnnotationHash] = RestoreWanted(mq).Hash
	addStoreAccess(pod, storeAccess(mq))
	args := slices.Concat([]string{"restore"}, locationOf(location).mount(pod), restoreArgs(mq), []string{
		"--config=" + configDir + "/" + configFile, "--cluster-id=" + a.Cluster, "--directory-id=" + a.Initial[0].DirectoryID,
	})
	if own := OwnLocation(mq); own != nil {
		args = append(args, podLocation{own, "backup-"}.mount(pod)...)
	}
	pod.Spec.Containers[0].Image, pod.Spec.Containers[0].Args = image, args
	return pod
}

// OwnLocation returns spec.backup's location if a restore from another one must list it, so that the new quorum reuses
// none of its offsets. It returns nil if the location needs another cloud identity, because a Pod has only one.
func OwnLocation(mq *v1alpha1.MetadataQuorum) *v1alpha1.BackupLocation {
	if !restoresFromElsewhere(mq) {
		return nil
	}
	from, backup := mq.Spec.Restore.From, mq.Spec.Backup
	if identity := backup.ServiceAccountAnnotations; len(identity) > 0 && !maps.Equal(identity, from.ServiceAccountAnnotations) {
		return nil
	}
	own := backup.BackupLocation
	own.EncryptionSecretName = nil // a listing needs no key
	return &own
}

// restoresFromElsewhere reports whether spec.restore and spec.backup have different locations.
func restoresFromElsewhere(mq *v1alpha1.MetadataQuorum) bool {
	from, backup := mq.Spec.Restore.From, mq.Spec.Backup
	return from != nil && backup != nil && DescribeLocation(from) != DescribeLocation(&backup.BackupLocation)
}

// storeAccess returns spec.backup.podTemplate. It is empty if that is not set, or is invalid, which BackedUp reports.
func storeAccess(mq *v1alpha1.MetadataQuorum) corev1.PodTemplateSpec {
	if mq.Spec.Backup == nil {
		return corev1.PodTemplateSpec{}
	}
	like := &v1alpha1.MetadataQuorum{ObjectMeta: mq.ObjectMeta, Spec: v1alpha1.MetadataQuorumSpec{PodTemplate: mq.Spec.Backup.PodTemplate}}
	t, _ := userTemplate(like, v1alpha1.PoolVoters) // the next call reports the same errors, and more
	if _, err := template(like, mainContainer(t).Image, v1alpha1.PoolVoters, ""); err != nil {
		return corev1.PodTemplateSpec{}
	}
	return t
}

// addStoreAccess gives the restore's Pod those parts of the backup's template on which access to a store can depend. The Pod
// keeps the members' placement and user, because it binds and writes a member's PVC.
func addStoreAccess(pod *corev1.Pod, t corev1.PodTemplateSpec) {
	s := &pod.Spec
	c := &pod.Spec.Containers[0]
	main := mainContainer(t)
	pod.Labels = with(pod.Labels, t.Labels)
	pod.Annotations = with(pod.Annotations, t.Annotations)
	s.InitContainers = override(s.InitContainers, t.Spec.InitContainers, func(c corev1.Container) string { return c.Name })
	s.HostAliases = append(s.HostAliases, t.Spec.HostAliases...)
	s.DNSPolicy = cmp.Or(t.Spec.DNSPolicy, s.DNSPolicy)
	s.DNSConfig = cmp.Or(t.Spec.DNSConfig, s.DNSConfig)
	s.Volumes = override(s.Volumes, t.Spec.Volumes, func(v corev1.Volume) string { return v.Name })
	c.VolumeMounts = override(c.VolumeMounts, main.VolumeMounts, func(m corev1.VolumeMount) string { return m.MountPath })
	c.Env = override(c.Env, main.Env, func(e corev1.EnvVar) string { return e.Name })
	c.EnvFrom = append(c.EnvFrom, main.EnvFrom...)
}

// override appends more to base, and drops the elements of base that have the same key as one of them.
func override[T any](base, more []T, key func(T) string) []T {
	base = slices.DeleteFunc(base, func(old T) bool {
		return slices.ContainsFunc(more, func(m T) bool { return key(m) == key(old) })
	})
	return append(base, more...)
}
