package controllers

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/poll"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/internal/testing/pasted"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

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
	s := appending(passTime, highWatermark)
	s.mq.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: q.url}}
	s.mq.Status = q.status
	s.obs.Memory = memoryOf(s.mq)
	s.obs.Backup = plan.Backup{Wanted: true, Hash: "h"}
	s.answers = []*status.Member{{Role: poll.RoleLeader, HighWatermark: highWatermark, EpochStart: 100}}
	if highWatermark == 0 {
		s.obs.Want.Hibernated = true
		s.obs.Pods, s.obs.View = nil, nil
		s.answers = nil
	}
	if state != nil {
		state.History = "c.w"
		s.backup = backup{live: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "q-backup"}}, ip: "10.0.0.9", state: state}
		s.obs.Backup.Pod, s.obs.Backup.Running = &plan.BackupPod{Hash: "h"}, true
		if state.Reason == "" { // it does not respond
			s.backup.state = nil
		}
	}
	recorder := events.NewFakeRecorder(1)
	r := &MetadataQuorumReconciler{Recorder: recorder}
	if err := r.observeBackupProgress(q.t.Context(), s); err != nil {
		q.t.Fatal(err)
	}
	q.kept = plan.BackupIsKept(s.obs)
	q.status = statusOf(s, plan.Step{Reason: v1alpha1.ReasonUpToDate}, nil)
	r.announceBackup(s, &s.mq.Status, &q.status)
	if len(recorder.Events) > 0 {
		q.warnings = append(q.warnings, <-recorder.Events)
	}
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
	reader := &eventReader{Reader: api, events: []eventsv1.Event{{Type: "Warning", Reason: "FailedMount", Note: `secret "s3" not found`}}}
	r := &MetadataQuorumReconciler{Client: api, APIReader: reader}
	for i := range 3 {
		s := appending(passTime.Add(time.Duration(i)*20*time.Second), 100)
		s.mq.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b"}}
		r.buildBackupPod(s)
		s.backup.live = s.backup.wanted
		s.backup.live.Status.Phase = corev1.PodPending
		r.observeWarnings(t.Context(), s)
		if err := r.observeBackup(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		if c := backedUp(s); c.Reason != v1alpha1.ReasonBackupNotRunning || !strings.Contains(c.Message, `secret "s3" not found`) {
			t.Errorf("BackedUp is %+v", c)
		}
	}
	if reader.reads != 1 {
		t.Errorf("three reconciles read the events %d times, want once", reader.reads)
	}
}

func TestACachedReconcileDoesNotAskTheBackup(t *testing.T) {
	api := fake.NewClientBuilder().Build()
	r := &MetadataQuorumReconciler{Client: api, APIReader: api, poller: poll.New(nil, 1, quietPeriod)} // a request would panic
	s := appending(passTime, 100)
	s.cached, s.responsesCurrent = true, true
	s.mq.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b"}}
	r.buildBackupPod(s)
	s.backup.live = s.backup.wanted
	s.backup.live.Status = corev1.PodStatus{PodIP: "10.0.0.9", ContainerStatuses: []corev1.ContainerStatus{
		{Name: "quorum", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}},
	}}
	if err := errors.Join(r.observeBackup(t.Context(), s), r.observeBackupProgress(t.Context(), s)); err != nil {
		t.Fatal(err)
	}
	if s.backup.ip == "" || s.responsesCurrent {
		t.Error("the reconcile does not wait for a poll of the backup's new Pod")
	}
}

func TestAdviceForAnEarlierBackupTakesNamesAsText(t *testing.T) {
	for _, name := range pasted.Hostile {
		s := appending(passTime, 1)
		s.mq.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b/" + name}}
		s.backup = backup{live: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "q-backup"}}, state: &status.Backup{EarlierHistory: name}}
		_, command, _ := strings.Cut(earlierBackup(s), "Once you no longer need it: ")
		want := []string{"kubectl", "exec", "-n", s.mq.Namespace, "q-backup", "--", "/quorum", "backup", "delete", "s3://b/" + name, "--history=" + name}
		if got := pasted.Run(t, command); len(got) != 1 || !slices.Equal(got[0], want) {
			t.Errorf("%s runs %q, want %q", command, got, want)
		}
	}
}
