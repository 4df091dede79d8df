package plan

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestACopyIsOnlyStopped(t *testing.T) {
	copyWith := func(c change, actions ...Action) row {
		o := build(3, 1, c)
		o.CopiedFrom = "production"
		return row{o: o, reason: v1alpha1.ReasonIdentityConflict, stalled: true, actions: actions}
	}
	var all StopMembers
	for _, p := range build(3, 1).Pods {
		all.Pods = append(all.Pods, PodRef{Name: p.Name, UID: p.UID})
	}
	backup := func(pod *BackupPod) change {
		return func(o *Observation) {
			o.Backup = Backup{Wanted: true, Hash: "h", Pod: pod, Account: Shared{State: SharedCurrent}}
		}
	}

	run(t, map[string]row{
		"members that do not respond": copyWith(noView, all),
		"a pause":                     copyWith(want(func(w *Want) { w.Paused = true }), all),
		"a name conflict":             copyWith(func(o *Observation) { o.Conflicts = []Conflict{{Kind: KindService, Name: "s"}} }, all),
		"accepted PVCs":               copyWith(claims(func(c *Claim) { c.Accepted = true }, 0, 1, 2), all),
		"whenDeleted: Delete":         copyWith(want(func(w *Want) { w.DeleteWithQuorum = true }), all),
		"a running backup":            copyWith(backup(&BackupPod{UID: "b", Hash: "h"}), DeleteBackupPod{UID: "b"}, all),
		"a missing backup":            copyWith(backup(nil), all),
		"terminating Pods":            copyWith(terminating(0, 1, 2, 1000)),
		"no Pods":                     copyWith(noPod(0, 1, 2, 1000)),
	})
}
