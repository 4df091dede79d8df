package observe_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/act"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/internal/poll"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// backedUp returns the condition BackedUp with which a reconcile ends.
func backedUp(t *testing.T, s *observe.Scope, done act.Outcome) *metav1.Condition {
	t.Helper()
	next, _ := reported(t, s, plan.Step{Reason: v1alpha1.ReasonUpToDate}, done)
	return meta.FindStatusCondition(next.Conditions, v1alpha1.ConditionBackedUp)
}

// backedUpQuorum runs the backup's part of consecutive reconciles. Only the status carries over.
type backedUpQuorum struct {
	t        *testing.T
	url      string
	status   v1alpha1.MetadataQuorumStatus
	warnings []string
	kept     bool // the last reconcile keeps the Pod of a hibernated quorum
}

// reconcile sees a leader with this high watermark, or a hibernated quorum without members if it is 0. The backup has a
// Pod unless state is nil.
func (q *backedUpQuorum) reconcile(highWatermark int64, state *status.Backup) {
	s := observe.Appending(fixture.Now, highWatermark)
	s.Quorum.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: q.url}}
	s.Quorum.Status = q.status
	s.Obs.Claims[0].Mode = s.Obs.Want.Mode // so that only the backup causes warnings
	s.Obs.Memory = observe.MemoryOf(s.Quorum)
	s.Obs.Backup = plan.Backup{Wanted: true, Hash: "h"}
	s.ValidResponses = []*status.Member{{Role: poll.RoleLeader, HighWatermark: highWatermark, EpochStart: 100}}
	if highWatermark == 0 {
		s.Obs.Want.Hibernated = true
		s.Obs.Pods, s.Obs.View = nil, nil
		s.ValidResponses = nil
	}
	if state != nil {
		state.History = "c.w"
		s.Backup = observe.Backup{Live: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "q-backup"}}, IP: "10.0.0.9", State: state}
		s.Obs.Backup.Pod, s.Obs.Backup.Running = &plan.BackupPod{Hash: "h"}, true
		if state.Reason == "" { // it does not respond
			s.Backup.State = nil
		}
	}

	r := &observe.Reader{}
	if err := observe.ObserveBackupProgress(r, q.t.Context(), s); err != nil {
		q.t.Fatal(err)
	}
	q.kept = plan.BackupIsKept(s.Obs)

	var announced []string
	q.status, announced = reported(q.t, s, plan.Step{Reason: v1alpha1.ReasonUpToDate}, act.Outcome{})
	q.warnings = append(q.warnings, warningsAmong(announced)...)
}

func TestBackedUpAndItsWarnings(t *testing.T) {
	type moment struct {
		highWatermark int64
		state         *status.Backup
	}
	at := func(reason string, offset, committed int64) *status.Backup {
		return &status.Backup{Reason: reason, Message: "timeout", Offset: offset, CommittedOffset: committed}
	}
	const current, alone, failing = status.BackupCurrent, status.BackupNotFollowing, status.BackupStoreFailing
	for name, c := range map[string]struct {
		moments  []moment
		movedTo  string // a new URL before the last moment
		want     string
		warnings int
	}{
		"a start": {moments: []moment{{200, nil}, {200, at(status.BackupStarting, 0, 0)}, {200, at(current, 200, 200)}}, want: "True Current"},
		"one problem": {
			moments: []moment{{200, at(failing, 190, 200)}, {300, at(failing, 190, 300)}}, want: "False StoreFailing: timeout", warnings: 1,
		},
		"a clean hibernation": {
			moments: []moment{{200, at(current, 190, 200)}, {0, at(alone, 190, 210)}, {0, at(alone, 210, 210)}, {}, {}},
			want:    "True Complete: the members have stopped, and the backup has all records, up to offset 210",
		},
		"an election among the stopping members": {moments: []moment{{101, at(current, 100, 100)}, {}}, want: "True Complete"},
		"a store that fails": {
			moments: []moment{{200, at(current, 190, 200)}, {0, at(failing, 190, 210)}},
			want:    "False Incomplete: the backup has not confirmed offsets 190 to 209, which may be only on the PVCs. Keep the PVCs while", warnings: 1,
		},
		"and returns": {
			moments: []moment{{200, at(current, 190, 200)}, {0, at(failing, 190, 210)}, {0, at(alone, 210, 210)}, {}},
			want:    "True Complete", warnings: 1,
		},
		"or outlasts the Pod": {
			moments: []moment{{200, at(current, 200, 200)}, {0, at(failing, 200, 210)}, {}, {}},
			want:    "False Incomplete: the backup has not confirmed offsets 200 to 209", warnings: 1,
		},
		"a backup that is cut off": {
			moments: []moment{{200, at(current, 150, 150)}, {0, at(current, 150, 150)}, {}}, want: "False Incomplete: the backup has not confirmed offsets 150 to 199", warnings: 1,
		},
		"a failed check": {
			moments: []moment{{200, at(status.BackupCheckFailed, 200, 200)}, {0, at(alone, 200, 200)}, {}}, want: "False CheckFailed", warnings: 1,
		},
		"a new location": {
			moments: []moment{{200, at(current, 200, 200)}, {}, {}}, movedTo: "s3://other", want: "False Incomplete: the backup has not confirmed offsets 0 to 199", warnings: 1,
		},
		"a quorum that has never run": {moments: []moment{{}}, want: "False Starting: the backup waits for the end of hibernation"},
	} {
		t.Run(name, func(t *testing.T) {
			q := &backedUpQuorum{t: t, url: "s3://b"}
			for i, m := range c.moments {
				if i == len(c.moments)-1 && c.movedTo != "" {
					q.url = c.movedTo
				}
				q.reconcile(m.highWatermark, m.state)
			}
			is := meta.FindStatusCondition(q.status.Conditions, v1alpha1.ConditionBackedUp)
			if got := string(is.Status) + " " + is.Reason + ": " + is.Message; !strings.HasPrefix(got, c.want) {
				t.Errorf("BackedUp is %q, want %q", got, c.want)
			}
			if len(q.warnings) != c.warnings {
				t.Errorf("want %d warnings, got %q", c.warnings, q.warnings)
			}
		})
	}
}

func TestAMissedResponseDoesNotEndABackupThatHoldsRecords(t *testing.T) {
	q := &backedUpQuorum{t: t, url: "s3://b"}
	q.reconcile(0, &status.Backup{Reason: status.BackupStoreFailing, Offset: 190, CommittedOffset: 200})
	q.reconcile(0, &status.Backup{})
	if !q.kept {
		t.Error("the backup's Pod is not kept")
	}
}

func TestTheEventsOfAPendingBackupAreReadOnceAMinute(t *testing.T) {
	api := fake.NewClientBuilder().Build()
	reader := &observe.EventReader{Reader: api, Events: []eventsv1.Event{{Type: "Warning", Reason: "FailedMount", Note: `secret "s3" not found`}}}
	r := &observe.Reader{Cache: api, APIReader: reader}
	for i := range 3 {
		s := observe.Appending(fixture.Now.Add(time.Duration(i)*20*time.Second), 100)
		s.Quorum.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b"}}
		observe.BuildBackupPod(r, s)
		s.Backup.Live = s.Backup.Wanted
		s.Backup.Live.Status.Phase = corev1.PodPending
		observe.ObserveWarnings(r, t.Context(), s)
		if err := observe.ObserveBackup(r, t.Context(), s); err != nil {
			t.Fatal(err)
		}
		if c := backedUp(t, s, act.Outcome{}); c.Reason != v1alpha1.ReasonBackupNotRunning || !strings.Contains(c.Message, `secret "s3" not found`) {
			t.Errorf("BackedUp is %+v", c)
		}
	}
	if reader.Reads != 1 {
		t.Errorf("three reconciles read the events %d times, want once", reader.Reads)
	}
}

func TestTroubleWithTheBackupsAccountAffectsOnlyBackedUp(t *testing.T) {
	foreign := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "q-backup"}}
	reject := func(context.Context, client.WithWatch, client.Object, ...client.CreateOption) error {
		return errors.New("invalid annotation")
	}
	for cause, api := range map[string]client.Client{
		"ServiceAccount q-backup: already exists": fake.NewClientBuilder().WithObjects(foreign).Build(),
		"invalid annotation":                      fake.NewClientBuilder().WithInterceptorFuncs(interceptor.Funcs{Create: reject}).Build(),
	} {
		r, s := &observe.Reader{Cache: api, APIReader: api}, observe.Appending(fixture.Now, 100)
		s.Quorum.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b"}}
		if err := observe.ObserveBackup(r, t.Context(), s); err != nil {
			t.Fatal(err)
		}
		runner := &act.Runner{Client: api, APIReader: api}
		done := runner.Run(t.Context(), &s.Snapshot, plan.Step{Actions: accountActions(plan.Next(s.Obs))})
		if done.Err != nil {
			t.Errorf("%s: the reconcile fails: %v", cause, done.Err)
		}
		if c := backedUp(t, s, done); c.Status != metav1.ConditionFalse || !strings.Contains(c.Message, cause) {
			t.Errorf("BackedUp is %+v, want False with %q", c, cause)
		}
		if err := observe.ObserveShared(r, t.Context(), s); err != nil {
			t.Fatal(err)
		}
		for _, shared := range s.Obs.Shared {
			if shared.Name == foreign.Name {
				t.Errorf("%s: the members wait for %+v", cause, shared)
			}
		}
		if len(s.Obs.Conflicts) > 0 {
			t.Errorf("%s: the quorum stalls on %+v", cause, s.Obs.Conflicts)
		}
	}
}

func TestTheBackupOfADeletedQuorumIsNoFailure(t *testing.T) {
	s := observe.Appending(fixture.Now, 100)
	s.Quorum.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b"}}
	previous := metav1.OwnerReference{Kind: "MetadataQuorum", Name: s.Quorum.Name, UID: "previous", Controller: new(true)}
	left := metav1.ObjectMeta{Namespace: "ns", Name: "q-backup", OwnerReferences: []metav1.OwnerReference{previous}}
	s.Backup.Live = &corev1.Pod{ObjectMeta: left}
	api := fake.NewClientBuilder().WithObjects(&corev1.ServiceAccount{ObjectMeta: left}).Build()
	r := &observe.Reader{Cache: api, APIReader: api}
	if err := observe.ObserveBackup(r, t.Context(), s); err != nil {
		t.Fatal(err)
	}
	s.Obs.Backup.Account.State = plan.SharedCurrent // the ServiceAccount is replaced first
	if c := backedUp(t, s, act.Outcome{}); c.Reason != status.BackupStarting || !strings.Contains(c.Message, "previous quorum's Pod q-backup") {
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
