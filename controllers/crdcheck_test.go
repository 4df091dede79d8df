package controllers

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/kubernetes/scheme"
	restfake "k8s.io/client-go/rest/fake"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/act"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func TestTheCRDsAreCheckedAgainOnlyAfterPruning(t *testing.T) {
	var prunes bool
	store := func(_ context.Context, _ client.Client, _ string, obj client.Object, _ ...client.SubResourceUpdateOption) error {
		if prunes {
			obj.(*v1alpha1.MetadataQuorum).Status.Bootstrap = ""
		}
		return nil
	}
	api := fake.NewClientBuilder().WithInterceptorFuncs(interceptor.Funcs{SubResourceUpdate: store}).Build()
	r := &MetadataQuorumReconciler{Client: api, Recorder: &events.FakeRecorder{}}
	r.phases = r.newPhases(api, r.events(), false)
	writeStatus := func(t *testing.T) {
		mq := fixture.Quorum()
		s := &observe.Snapshot{Quorum: mq, Obs: fixture.SingleVoter(observe.WantOf(mq, "image"), fixture.Now, 1)}
		if _, err := r.reporter.Quorum(t.Context(), s, plan.Next(s.Obs), act.Outcome{}); err != nil {
			t.Fatal(err)
		}
	}

	var requests atomic.Int32
	downgraded := restfake.CreateHTTPClient(func(*http.Request) (*http.Response, error) {
		document := `{}`
		if requests.Add(1) > 1 {
			document = `{"components": {"schemas": {"io.kraft-operator.v1alpha1.MetadataQuorum": {}}}}`
		}
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(document))}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		go r.MonitorCRDs(t.Context(), &restfake.RESTClient{Client: downgraded, NegotiatedSerializer: scheme.Codecs.WithoutConversion()})
		synctest.Wait()
		writeStatus(t)
		time.Sleep(time.Hour)
		if got := requests.Load(); got != 1 {
			t.Fatalf("got %d requests without pruning, want 1", got)
		}

		prunes = true
		writeStatus(t)
		time.Sleep(2 * crdCheckPeriod)
		if *r.crds.Problem.Load() == "" {
			t.Error("the downgrade is not reported")
		}
	})
}
