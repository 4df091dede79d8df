package controllers

import (
	"context"
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestTroubleWithTheBackupsAccountAffectsOnlyBackedUp(t *testing.T) {
	foreign := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "q-backup"}}
	reject := func(context.Context, client.WithWatch, client.Object, ...client.CreateOption) error {
		return errors.New("invalid annotation")
	}
	for cause, api := range map[string]client.Client{
		"ServiceAccount q-backup: already exists": fake.NewClientBuilder().WithObjects(foreign).Build(),
		"invalid annotation":                      fake.NewClientBuilder().WithInterceptorFuncs(interceptor.Funcs{Create: reject}).Build(),
	} {
		r, s := &MetadataQuorumReconciler{Client: api, APIReader: api}, appending(passTime, 100)
		s.mq.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b"}}
		if err := r.observeBackup(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		if err := r.act(t.Context(), s, plan.Step{Actions: accountActions(plan.Next(s.obs))}); err != nil {
			t.Errorf("%s: the reconcile fails: %v", cause, err)
		}
		if c := backedUp(s); c.Status != metav1.ConditionFalse || !strings.Contains(c.Message, cause) {
			t.Errorf("BackedUp is %+v, want False with %q", c, cause)
		}
		if err := r.observeShared(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		for _, shared := range s.obs.Shared {
			if shared.Name == foreign.Name {
				t.Errorf("%s: the members wait for %+v", cause, shared)
			}
		}
		if len(s.obs.Conflicts) > 0 {
			t.Errorf("%s: the quorum stalls on %+v", cause, s.obs.Conflicts)
		}
	}
}

func TestTheBackupOfADeletedQuorumIsNoFailure(t *testing.T) {
	s := appending(passTime, 100)
	s.mq.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b"}}
	previous := metav1.OwnerReference{Kind: "MetadataQuorum", Name: s.mq.Name, UID: "previous", Controller: new(true)}
	left := metav1.ObjectMeta{Namespace: "ns", Name: "q-backup", OwnerReferences: []metav1.OwnerReference{previous}}
	s.backup.live = &corev1.Pod{ObjectMeta: left}
	api := fake.NewClientBuilder().WithObjects(&corev1.ServiceAccount{ObjectMeta: left}).Build()
	r := &MetadataQuorumReconciler{Client: api, APIReader: api}
	if err := r.observeBackup(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	s.obs.Backup.Account.State = plan.SharedCurrent // the ServiceAccount is replaced first
	if c := backedUp(s); c.Reason != status.BackupStarting || !strings.Contains(c.Message, "previous quorum's Pod q-backup") {
		t.Errorf("BackedUp is %+v, want Starting, which emits no Warning", c)
	}
}

func accountActions(step plan.Step) (actions []plan.Action) {
	for _, a := range step.Actions {
		if _, ok := a.(plan.ApplyBackupAccount); ok {
			actions = append(actions, a)
		}
	}
	return actions
}
