package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestBackupPod(t *testing.T) {
	backup := func(pod *BackupPod) change {
		return func(o *Observation) {
			o.Backup = Backup{Wanted: true, Hash: "new", Pod: pod, Account: Shared{State: SharedCurrent}}
		}
	}
	current, outdated := &BackupPod{UID: "b", Hash: "new"}, &BackupPod{UID: "b", Hash: "old"}
	deleted := func(overdue time.Duration) *BackupPod {
		return &BackupPod{UID: "b", Hash: "old", Deadline: quiet().Now.Add(-overdue)}
	}
	unidentified := func(age time.Duration) *BackupPod {
		return &BackupPod{UID: "b", Hash: "new", NoCredentials: true, Created: now.Add(-age)}
	}
	account := func(state SharedState) change { return func(o *Observation) { o.Backup.Account.State = state } }
	apply := []Action{ApplyBackupAccount{}}
	create, remove := []Action{CreateBackupPod{}}, []Action{DeleteBackupPod{UID: "b"}}
	for name, test := range map[string]struct {
		changes []change
		want    []Action
	}{
		"is created":                          {[]change{backup(nil)}, create},
		"is left alone":                       {[]change{backup(current)}, nil},
		"is replaced when the spec changes":   {[]change{backup(outdated)}, remove},
		"is replaced after an eviction":       {[]change{backup(&BackupPod{UID: "b", Hash: "new", Ended: true})}, remove},
		"is recreated to get credentials":     {[]change{backup(unidentified(3 * time.Minute))}, remove},
		"but not at once":                     {[]change{backup(unidentified(time.Minute))}, nil},
		"is deleted with spec.backup":         {[]change{backup(current), func(o *Observation) { o.Backup.Wanted = false }}, remove},
		"gets its grace period":               {[]change{backup(deleted(0))}, nil},
		"is force-deleted on a lost node":     {[]change{backup(deleted(2 * time.Minute))}, []Action{DeleteBackupPod{"b", true}}},
		"keeps its records without a leader":  {[]change{backup(outdated), noLeader}, nil},
		"keeps running if the spec is broken": {[]change{backup(outdated), func(o *Observation) { o.Backup.Hash = "" }}, nil},
		"does not take a voter's quota":       {[]change{backup(nil), terminating(1)}, nil},
		"waits for its ServiceAccount":        {[]change{backup(nil), account(SharedOutdated)}, apply},
		"does not use a foreign account":      {[]change{backup(nil), account("")}, nil},
		"lets voters start without account":   {[]change{backup(nil), account(SharedAbsent), noPod(1)}, apply},
		"does not hold up a rollout":          {[]change{backup(nil), upgrade()}, create},
	} {
		t.Run(name, func(t *testing.T) {
			o := quiet(test.changes...)
			with := Next(o)
			o.Backup = Backup{}
			without := Next(o)
			extra := slices.DeleteFunc(slices.Clone(with.Actions), func(a Action) bool { return !strings.Contains(Describe("orders", a), "backup's") })
			if !slices.Equal(extra, test.want) {
				t.Errorf("got %v, want %v", extra, test.want)
			}
			if with.Reason != without.Reason || len(with.Actions) != len(without.Actions)+len(extra) {
				t.Errorf("the backup changes the step from %+v to %+v", without, with)
			}
		})
	}
}

func TestRestore(t *testing.T) {
	now := quiet().Now
	restore := func(r Restore) change { return want(func(w *Want) { w.Restore = &r }) }
	latest := restore(Restore{Hash: "h", Request: "latest"})
	// pending is a quorum of three voters whose first PVC is not restored yet.
	pending := func(changes ...change) Observation {
		marked := func(o *Observation) {
			o.Want.Voters, o.Identity.Baseline = 3, &Baseline{Spec: 3, Set: 3}
			o.Identity.Voters[0].Restore = true
			o.Claims[0].Initial = withoutClaimUIDs(o.Identity.Voters)
		}
		return build(1, 0, append([]change{noPod(0), noView, unformatted(0), unsealed, marked}, changes...)...)
	}
	pod := func(phase corev1.PodPhase, hash string, finished time.Duration) change {
		return func(o *Observation) {
			o.FormatPods = []FormatPod{{
				Name: "orders-0-format", UID: "u-format", Claim: "c0", ClaimUID: "u-c0", Revision: newRevision,
				Phase: phase, Hash: hash, Created: now.Add(-24 * time.Hour), Finished: now.Add(-finished), Message: "NoSuchBucket",
			}}
		}
	}
	restored := func(r Restored) change { return func(o *Observation) { o.Restored = &r } }
	planned := Identity{
		ClusterID: deriveUUID("u-orders", "cluster"), Image: "quorum:1", Baseline: &Baseline{Spec: 3, Set: 3},
		Voters: []InitialVoter{{Claim: claimName("orders", "u-orders", 0, 0), DirectoryID: deriveUUID("u-orders", "directory/0"), Restore: true}},
	}
	rebuilt := Identity{ClusterID: "cluster", Image: "quorum:1", Baseline: &Baseline{Spec: 3, Set: 3}, Voters: pending().Claims[0].Initial}
	deletePod := []Action{DeleteFormatPod{"orders-0-format", "u-format"}}
	point := Restore{Request: "offset 7", Specific: true}
	run(t, map[string]row{
		"plans one voter, and wants all": {o: empty(latest), reason: v1alpha1.ReasonBootstrapping, actions: []Action{CreateIdentity{planned}}},
		"does not start after validUntil": {
			o: empty(restore(Restore{ValidUntil: now.Add(-time.Second)})), reason: v1alpha1.ReasonRestoreExpired, stalled: true,
		},
		"runs in the format Pod": {
			o: pending(latest), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{CreateFormatPod{0, "c0", "u-c0", newRevision, "cluster", pending().Identity.Voters}},
		},
		"does not use a foreign account": {
			o:      pending(latest, func(o *Observation) { o.Conflicts = []Conflict{{Kind: KindServiceAccount, Name: "orders-restore"}} }),
			reason: v1alpha1.ReasonNameConflict, stalled: true,
		},
		"may take long":                    {o: pending(latest, pod(corev1.PodRunning, "h", 0)), reason: v1alpha1.ReasonRestoring},
		"starts over if the spec changes":  {o: pending(latest, pod(corev1.PodRunning, "old", 0)), reason: v1alpha1.ReasonRestoring, actions: deletePod},
		"stalls if it fails":               {o: pending(latest, pod(corev1.PodFailed, "h", 0)), reason: v1alpha1.ReasonRestoreFailed, stalled: true},
		"is retried":                       {o: pending(latest, pod(corev1.PodFailed, "h", time.Minute)), reason: v1alpha1.ReasonRestoreFailed, stalled: true, actions: deletePod},
		"never formats if it is removed":   {o: pending(), reason: v1alpha1.ReasonRestoreFailed, stalled: true},
		"keeps running if it is removed":   {o: pending(pod(corev1.PodRunning, "h", 0)), reason: v1alpha1.ReasonRestoreFailed, stalled: true},
		"survives the loss of the record":  {o: pending(noIdentity), reason: v1alpha1.ReasonBootstrapping, actions: []Action{CreateIdentity{rebuilt}}},
		"is ignored if there are PVCs":     {o: quiet(latest, restored(Restored{})), reason: v1alpha1.ReasonUpToDate},
		"reports that a point was ignored": {o: quiet(restore(point), restored(Restored{})), reason: v1alpha1.ReasonNotRestored, stalled: true},
		"accepts the point it restored":    {o: quiet(restore(point), restored(Restored{Request: "offset 7", History: "h"})), reason: v1alpha1.ReasonUpToDate},
		"is inert after validUntil": {
			o: quiet(restore(Restore{Request: "offset 7", Specific: true, ValidUntil: now.Add(-time.Second)}), restored(Restored{})), reason: v1alpha1.ReasonUpToDate,
		},
		"counts once its Pod has succeeded": {
			o: pending(pod(corev1.PodSucceeded, "h", 0), sealedRecord), reason: v1alpha1.ReasonBootstrapping, actions: append([]Action{RecordFormatted{"c0", "u-c0"}}, deletePod...),
		},
	})
	if !RestorePending(pending(latest)) || RestorePending(pending(latest, claims(func(c *Claim) { c.FormattedFor = c.UID }, 0))) {
		t.Error("want the restore to be pending until the PVC is formatted")
	}
	ignored := quiet(restore(point), restored(Restored{}), func(o *Observation) { o.Backup.Wanted = true })
	if message := Next(ignored).Message; !strings.Contains(message, setLatest) {
		t.Errorf("after this advice, the manifest would stall after a disaster: %s", message)
	}
	if message := Next(pending(latest, pod(corev1.PodFailed, "h", 0))).Message; !strings.Contains(message, "NoSuchBucket") {
		t.Errorf("the message lacks the cause: %s", message)
	}
}

func TestAVerdictSaysIfTheBackupHasMore(t *testing.T) {
	for offset, want := range map[int64]bool{0: false, 100: false, 101: true} {
		sentence := Judge(mostLost(func(o *Observation) { o.Backup.Offset = offset })).Sentence()
		if strings.Contains(sentence, "The backup has more") != want {
			t.Errorf("with a backup up to offset %d: %s", offset, sentence)
		}
	}
}

func TestALostMajorityNamesTheRecoveryBeforeTheDeletion(t *testing.T) {
	message := Next(mostLost()).Message
	if before, _, _ := strings.Cut(message, "kubectl delete"); !strings.Contains(before, "QuorumRecovery") {
		t.Errorf("got %q", message)
	}
}
