package act

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// Earlier writes of the same step may have taken so long that the view is stale.
func TestDisruptionNeedsAFreshView(t *testing.T) {
	s := appending(fixture.Now, 100)
	r := &Runner{Now: func() time.Time { return fixture.Now.Add(3 * time.Second) }} // it has no client: a write would panic
	err := run(t.Context(), r, s, plan.Step{Actions: []plan.Action{plan.EvictPod{Pod: "q-0", UID: "u-0"}}})
	var refused *Refusal
	if !errors.As(err, &refused) || refused.Reason != v1alpha1.ReasonViewStale {
		t.Errorf("an eviction on a view three seconds old gives %v, want %s", err, v1alpha1.ReasonViewStale)
	}
}

// A busy API server asks the client to retry in ten seconds, and client-go would do so. By then the
// view that the deletion is based on is stale.
func TestDisruptiveActionIsCancelledWhenTheViewIsStale(t *testing.T) {
	r := answering(t, http.StatusTooManyRequests, "10", problemStatus(429, "TooManyRequests", "still being processed"))
	s := &scope{Snapshot: observe.Snapshot{Quorum: &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "q"}}}}
	s.Obs.View = &plan.View{At: time.Now().Add(300*time.Millisecond - plan.MaxViewAge)}
	began := time.Now()
	err := run(t.Context(), r, s, plan.Step{Message: "replacing voter 0", Actions: []plan.Action{plan.DeletePod{Pod: "q-0", UID: "u"}}})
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
	err := r.attempt(ctx, s, plan.CheckPod{NodeID: 0, Claim: "data", Revision: s.Revisions[0].Name})
	if got := (Outcome{Err: err}).Refusal(); !got.Unanswered || got.Stalled || !strings.Contains(got.Message, "dry run") {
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
		r.Events.To, r.Now = events.NewFakeRecorder(1), func() time.Time { return fixture.Now.Add(plan.MaxViewAge - freshFor) }
		err := r.attempt(t.Context(), appending(fixture.Now, 1), plan.EvictPod{Pod: "q-0", UID: "u"})
		if resultOf(err) != want || requests.Load() != 1 {
			t.Errorf("%s: %d requests ended with %v, want one with the result %d", c.body, requests.Load(), err, want)
		}
	}
}

func TestEvictionIsSentOnlyWithTimeToAwaitIt(t *testing.T) {
	for left, want := range map[time.Duration]int32{evictionTimeout - time.Second: 0, time.Minute: 1} {
		var requests atomic.Int32
		r := servedBy(t, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(http.StatusNotFound)
		})
		r.Events.To, r.Now = events.NewFakeRecorder(1), func() time.Time { return fixture.Now }
		ctx, cancel := context.WithTimeout(t.Context(), left)
		err := r.attempt(ctx, appending(fixture.Now, 1), plan.EvictPod{Pod: "q-0", UID: "u"})
		cancel()
		if requests.Load() != want || isRefusal(err) != (want == 0) {
			t.Errorf("with %s left, %d requests ended with %v, want %d", left, requests.Load(), err, want)
		}
	}
}

func TestASecondPDBIsReportedWithTheNameOfOurs(t *testing.T) {
	r := answering(t, http.StatusInternalServerError, "", problemStatus(500, "InternalError", "This pod has more than one PodDisruptionBudget"))
	err := r.evict(t.Context(), scopeWithRevision(t).Quorum, plan.EvictPod{Pod: "q-0", UID: "u"})
	if !isRefusal(err) || !strings.Contains(err.Error(), "besides q-voters") {
		t.Errorf("got %v, want a refusal that names q-voters", err)
	}
}
