package plan

import (
	"strings"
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

// Without the namespace, the command could delete the original's objects.
func TestACopyNamesItsWayOut(t *testing.T) {
	o := build(3, 0, want(func(w *Want) { w.Namespace = "drill" }))
	o.CopiedFrom = "production"

	const command = "run: kubectl delete configmap,controllerrevision -n drill -l kraft-operator.io/quorum=orders"
	if got := Next(o).Message; !strings.HasSuffix(got, command) || !strings.Contains(got, "only if the original is gone for good") {
		t.Errorf("got %q, want the warning about the PVCs, and %q", got, command)
	}
}
