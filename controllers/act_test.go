package controllers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// answering returns a reconciler whose API server gives the same response to every request.
func answering(t *testing.T, code int, retryAfter, body string) *MetadataQuorumReconciler {
	t.Helper()
	return servedBy(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if retryAfter != "" {
			w.Header().Set("Retry-After", retryAfter)
		}
		w.WriteHeader(code)
		fmt.Fprint(w, body)
	})
}

func servedBy(t *testing.T, handler http.HandlerFunc) *MetadataQuorumReconciler {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	mapper := meta.NewDefaultRESTMapper(nil)
	mapper.Add(corev1.SchemeGroupVersion.WithKind("Pod"), meta.RESTScopeNamespace)
	cl, err := client.New(WithoutEvictionRetries(&rest.Config{Host: server.URL, QPS: -1}), client.Options{Scheme: clientgoscheme.Scheme, Mapper: mapper})
	if err != nil {
		t.Fatal(err)
	}
	return &MetadataQuorumReconciler{Client: cl, APIReader: cl}
}

func problemStatus(code int, reason, message string) string {
	return fmt.Sprintf(`{"kind":"Status","apiVersion":"v1","status":"Failure","reason":%q,"message":%q,"code":%d}`, reason, message, code)
}

// A busy API server asks the client to retry in ten seconds, and client-go would do so. By then the
// view that the deletion is based on is stale.
func TestDisruptiveActionIsCancelledWhenTheViewIsStale(t *testing.T) {
	r := answering(t, http.StatusTooManyRequests, "10", problemStatus(429, "TooManyRequests", "still being processed"))
	s := &scope{mq: &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "q"}}}
	s.obs.View = &plan.View{At: time.Now().Add(300*time.Millisecond - plan.MaxViewAge)}
	began := time.Now()
	err := r.act(t.Context(), s, plan.Step{Message: "replacing voter 0", Actions: []plan.Action{plan.DeletePod{Pod: "q-0", UID: "u"}}})
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("the deletion went on for %v", took)
	}
	if err == nil || ignoreRefusal(err) != nil || !strings.Contains(err.Error(), v1alpha1.ReasonViewStale) {
		t.Errorf("got %v, want that what was seen is too old", err)
	}
}

func TestADryRunThatTimesOutIsNamed(t *testing.T) {
	r := servedBy(t, func(http.ResponseWriter, *http.Request) {})
	s := scopeWithRevision(t)
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	err := r.attempt(ctx, s, plan.CheckPod{NodeID: 0, Claim: "data", Revision: s.revisions[0].Name})
	if got := outcomeOf(s, plan.Step{}, err).Failed; got.Stalled || !strings.Contains(got.Message, "dry run") {
		t.Errorf("the status gets %+v, want a wait that names the dry run", got)
	}
}

func TestAnEvictionIsSentOnceAndOutlivesItsView(t *testing.T) {
	const byBudget = `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"TooManyRequests","code":429,` +
		`"details":{"causes":[{"reason":"DisruptionBudget"}]}}`
	for want, c := range map[plan.Result]struct {
		code int
		body string
	}{
		plan.Succeeded: {http.StatusCreated, `{"kind":"Status","apiVersion":"v1","status":"Success"}`},
		plan.Rejected:  {http.StatusTooManyRequests, byBudget},
		plan.Failed:    {http.StatusTooManyRequests, problemStatus(429, "TooManyRequests", "the server is busy")},
	} {
		const freshFor = time.Millisecond
		var requests atomic.Int32
		r := servedBy(t, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			time.Sleep(20 * freshFor)
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Retry-After", "0")
			w.WriteHeader(c.code)
			fmt.Fprint(w, c.body)
		})
		r.Recorder, r.Now = events.NewFakeRecorder(1), func() time.Time { return passTime.Add(plan.MaxViewAge - freshFor) }
		err := r.attempt(t.Context(), appending(passTime, 1), plan.EvictPod{Pod: "q-0", UID: "u"})
		if resultOf(err) != want || requests.Load() != 1 {
			t.Errorf("%s: %d requests ended with %v, want one with the result %d", c.body, requests.Load(), err, want)
		}
	}
}

func TestEvictionIsSentOnlyWithTimeToAwaitIt(t *testing.T) {
	for left, want := range map[time.Duration]int32{evictionTimeout - time.Second: 0, reconcileTimeout: 1} {
		var requests atomic.Int32
		r := servedBy(t, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(http.StatusNotFound)
		})
		r.Recorder, r.Now = events.NewFakeRecorder(1), func() time.Time { return passTime }
		ctx, cancel := context.WithTimeout(t.Context(), left)
		err := r.attempt(ctx, appending(passTime, 1), plan.EvictPod{Pod: "q-0", UID: "u"})
		cancel()
		if requests.Load() != want || isRefusal(err) != (want == 0) {
			t.Errorf("with %s left, %d requests ended with %v, want %d", left, requests.Load(), err, want)
		}
	}
}

// An error that is due to the namespace's current state is not the template's fault, and does not
// stall a rolling update.
func TestTransientRejectionsDoNotBlameTheTemplate(t *testing.T) {
	for message, want := range map[string]string{
		`pods "q-0" is forbidden: exceeded quota: tight, requested: pods=1, used: pods=3, limited: pods=3`:           v1alpha1.ReasonRefusedForNow,
		`pods "q-0" is forbidden: status unknown for quota: tight, resources: pods`:                                  v1alpha1.ReasonRefusedForNow,
		`pods "q-0" is forbidden: error looking up service account ns/q-member: serviceaccount "q-member" not found`: v1alpha1.ReasonRefusedForNow,
		`pods "q-0" is forbidden: violates PodSecurity "restricted:latest": runAsNonRoot != true`:                    v1alpha1.ReasonInvalidTemplate,
		`pods "q-0" is forbidden: maximum memory usage per Container is 128Mi, but limit is 512Mi`:                   v1alpha1.ReasonInvalidTemplate,
		`pods "q-0" is forbidden: failed quota: tight: must specify limits.cpu for: quorum`:                          v1alpha1.ReasonInvalidTemplate,
	} {
		r := answering(t, http.StatusForbidden, "", problemStatus(403, "Forbidden", message))
		err := r.create(t.Context(), &v1alpha1.MetadataQuorum{}, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "q-0"}})
		if err == nil || !strings.HasPrefix(err.Error(), want+": ") || !strings.Contains(err.Error(), message) {
			t.Errorf("%s: got %v, want %s", message, err, want)
		}
	}
}

const exceededQuota = "exceeded quota: tight, requested: pods=1, used: pods=3, limited: pods=3"

// scopeWithRevision returns the scope of quorum q, which has one stored revision to build Pods from.
func scopeWithRevision(t *testing.T) *scope {
	t.Helper()
	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "q"}}
	stored, err := resources.Render(mq, "5L6g3nShT-eMCtK--X86sw", "quorum:1")
	if err != nil {
		t.Fatal(err)
	}
	return &scope{mq: mq, revisions: []appsv1.ControllerRevision{*resources.Revision(mq, stored, 1)}}
}

// refusing returns a reconciler whose API server rejects the creation of one object, if says is not
// empty. It also lists the other objects that were created or deleted.
func refusing(name, says string) (*MetadataQuorumReconciler, *[]string) {
	var done []string
	return &MetadataQuorumReconciler{Client: interceptor.NewClient(nil, interceptor.Funcs{
		Create: func(_ context.Context, _ client.WithWatch, obj client.Object, _ ...client.CreateOption) error {
			if obj.GetName() == name && says != "" {
				return apierrors.NewForbidden(corev1.Resource("pods"), name, errors.New(says))
			}
			done = append(done, obj.GetName())
			return nil
		},
		Delete: func(_ context.Context, _ client.WithWatch, obj client.Object, _ ...client.DeleteOption) error {
			done = append(done, "delete "+obj.GetName())
			return nil
		},
	})}, &done
}

// The conditions name only one cause. A volume that could not be expanded used to hide the quota
// rejection from the next reconcile.
func TestAQuotaIsRememberedForEachMember(t *testing.T) {
	s := scopeWithRevision(t)
	create := []plan.Action{plan.CreateMemberPod{NodeID: 1000, Claim: "data", Revision: s.revisions[0].Name}}
	for _, pass := range []struct {
		name, says string
		actions    []plan.Action
		want       []int32
	}{
		{"the quota refuses", exceededQuota, create, []int32{1000}},
		{"nothing is tried", "", nil, []int32{1000}},
		{"something else refuses", "no team", create, nil},
		{"the quota refuses again", exceededQuota, create, []int32{1000}},
		{"the Pod is made", "", create, nil},
	} {
		s = &scope{mq: s.mq, revisions: s.revisions}
		s.obs.Memory, s.obs.Claims = memoryOf(s.mq), []plan.Claim{{Name: "data", NodeID: 1000}, {Name: "other", NodeID: 1001}}
		r, _ := refusing("q-1000", pass.says)
		step := plan.Step{Reason: v1alpha1.ReasonMemberNotReady, Stalled: true, Actions: pass.actions}
		other := &refusal{Reason: v1alpha1.ReasonVolumeNotGrown, optional: true}
		s.mq.Status = statusOf(s, step, errors.Join(other, r.act(t.Context(), s, step)))
		if got := memoryOf(s.mq).OverQuota; !slices.Equal(got, pass.want) {
			t.Errorf("%s: over the quota are %v, want %v", pass.name, got, pass.want)
		}
	}
}

// The planner skips an observer that a quota has rejected. No member responds in this test.
func TestRestartProceedsDespiteAnObserverOverQuota(t *testing.T) {
	for says, want := range map[string][]string{
		exceededQuota: {"delete q-0"},
		"":            {"q-1000"}, // the quota admits it after all, and it may be the canary for a new revision
	} {
		s := scopeWithRevision(t)
		s.obs.Now, s.obs.Identity = time.Now().Add(time.Hour), &plan.Identity{Sealed: true} // keeps the view fresh however slow the test is
		s.obs.Memory = plan.Memory{Voters: []int32{0}, OverQuota: []int32{1000}}
		r, done := refusing("q-1000", says)
		r.Recorder = events.NewFakeRecorder(1)
		err := r.act(t.Context(), s, plan.Step{Actions: []plan.Action{
			plan.CreateMemberPod{NodeID: 1000, Claim: "data", Revision: s.revisions[0].Name}, plan.DeletePod{Pod: "q-0", UID: "u"},
		}})
		if ignoreRefusal(err) != nil || !slices.Equal(*done, want) {
			t.Errorf("the API server says %q: did %v, want %v; the error is %v", says, *done, want, err)
		}
	}
}

// A quota rejects one Pod but would admit the next, which is smaller or comes a moment later.
func TestQuotaIsReservedForAVoter(t *testing.T) {
	revision := scopeWithRevision(t).revisions[0]
	var step plan.Step
	for _, id := range []int32{1, 2, 1000, 3} { // two voters, an observer, a joiner
		step.Actions = append(step.Actions, plan.CreateMemberPod{NodeID: id, Claim: "data", Revision: revision.Name})
	}
	view := &plan.View{Leader: -1, Voters: []plan.Progress{{NodeID: 0}, {NodeID: 1}, {NodeID: 2}}}
	for _, test := range []struct {
		name          string
		view          *plan.View
		refused, says string
		made          []string
	}{
		{"a voter is refused", view, "q-1", exceededQuota, []string{"q-2"}},
		{"a voter is refused while no member responds", nil, "q-1", exceededQuota, []string{"q-2"}},
		{"an observer is refused", view, "q-1000", exceededQuota, []string{"q-1", "q-2", "q-3"}},
		{"a voter is refused, and not by a quota", view, "q-1", "no team", []string{"q-2", "q-1000", "q-3"}},
	} {
		r, made := refusing(test.refused, test.says)
		s := scopeWithRevision(t)
		s.obs.Identity, s.obs.View, s.obs.Memory.Voters = &plan.Identity{Sealed: true}, test.view, []int32{0, 1, 2}
		if err := r.act(t.Context(), s, step); !isRefusal(err) || !slices.Equal(*made, test.made) {
			t.Errorf("%s: made %v, want %v and a refusal; the error is %v", test.name, *made, test.made, err)
		}
	}
}

// The quota of a restarted observer becomes free just after its new Pod was rejected. The next
// observer must not take it, unless that one may request less.
func TestObserversGetQuotaInOrder(t *testing.T) {
	s := scopeWithRevision(t)
	for i, change := range []func(*corev1.Container){
		func(c *corev1.Container) { c.Image = "quorum:0" },
		func(c *corev1.Container) { c.Resources = corev1.ResourceRequirements{} },
	} {
		older := s.stored(s.revisions[0].Name)
		change(&older.Observer.Spec.Containers[0])
		older.Image = fmt.Sprint("older:", i) // names the revision
		s.revisions = append(s.revisions, *resources.Revision(s.mq, older, 0))
	}
	var step plan.Step
	for i, revision := range []int{0, 0, 1, 2} {
		step.Actions = append(step.Actions, plan.CreateMemberPod{NodeID: int32(1000 + i), Claim: "data", Revision: s.revisions[revision].Name})
	}
	s.obs.Identity, s.obs.Memory.Voters = &plan.Identity{Sealed: true}, []int32{0}
	s.obs.Revision.Name = s.revisions[0].Name
	for _, old := range s.revisions[1:] {
		s.obs.Revisions = append(s.obs.Revisions, plan.OldRevision{Name: old.Name})
		s.obs.Pods = append(s.obs.Pods, plan.Pod{Revision: old.Name})
	}
	s.obs.Revision.SameQuota = s.sameQuota()
	r, made := refusing("q-1000", exceededQuota)
	if err, want := r.act(t.Context(), s, step), []string{"q-1003"}; !isRefusal(err) || !slices.Equal(*made, want) || !s.results.OverQuota(s.obs, 1001) {
		t.Errorf("made %v, want %v; observer 1001 waits for quota: %t; the error is %v", *made, want, s.results.OverQuota(s.obs, 1001), err)
	}
}

func TestQuotaIsRememberedByReason(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{Status: v1alpha1.MetadataQuorumStatus{Members: []v1alpha1.MemberStatus{
		{NodeID: 1000, Reason: v1alpha1.ReasonQuotaExceeded, Message: "any text"},
		{NodeID: 1001, Message: "there is no Pod: a ResourceQuota has refused it"},
		{NodeID: 1002, Message: "there is no Pod"},
	}}}
	if got, want := memoryOf(mq).OverQuota, []int32{1000}; !slices.Equal(got, want) {
		t.Errorf("over quota: got %v, want %v", got, want)
	}
}

func TestASecondPDBIsReportedWithTheNameOfOurs(t *testing.T) {
	r := answering(t, http.StatusInternalServerError, "", problemStatus(500, "InternalError", "This pod has more than one PodDisruptionBudget"))
	err := r.evict(t.Context(), scopeWithRevision(t).mq, plan.EvictPod{Pod: "q-0", UID: "u"})
	if !isRefusal(err) || !strings.Contains(err.Error(), "besides q-voters") {
		t.Errorf("got %v, want a refusal that names q-voters", err)
	}
}

// A format Pod that runs, or will run again, may write to the PVC, so it must have stopped before it disappears.
func TestOnlyAFormatPodThatCannotRunAgainIsDeletedAtOnce(t *testing.T) {
	succeeded := corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{
		{Name: "quorum", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}},
	}}
	for name, c := range map[string]struct {
		policy corev1.RestartPolicy
		status corev1.PodStatus
		want   bool
	}{
		"succeeded":              {corev1.RestartPolicyNever, succeeded, true},
		"succeeded, and repeats": {corev1.RestartPolicyAlways, succeeded, false},
		"running":                {corev1.RestartPolicyNever, corev1.PodStatus{Phase: corev1.PodRunning}, false},
		"pending":                {corev1.RestartPolicyNever, corev1.PodStatus{Phase: corev1.PodPending}, false},
	} {
		pod := corev1.Pod{Spec: corev1.PodSpec{RestartPolicy: c.policy}, Status: c.status}
		pod.UID = "u"
		var options client.DeleteOptions
		r := &MetadataQuorumReconciler{Client: interceptor.NewClient(nil, interceptor.Funcs{
			Delete: func(_ context.Context, _ client.WithWatch, _ client.Object, given ...client.DeleteOption) error {
				options.ApplyOptions(given)
				return nil
			},
		})}
		s := scopeWithRevision(t)
		s.obs.FormatPods = []plan.FormatPod{{UID: "other", Phase: corev1.PodSucceeded}, formatPodFact(&pod, 0)}
		if err := r.execute(t.Context(), s, plan.DeleteFormatPod{Pod: "q-format-0", UID: "u"}); err != nil {
			t.Fatal(err)
		}
		if options.Preconditions == nil || *options.Preconditions.UID != "u" {
			t.Errorf("%s: the deletion does not require the Pod's UID", name)
		}
		if got := options.GracePeriodSeconds != nil && *options.GracePeriodSeconds == 0; got != c.want {
			t.Errorf("%s: deleted without a grace period: %v, want %v", name, got, c.want)
		}
	}
}
