package controllers

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/kubernetes/scheme"
	restfake "k8s.io/client-go/rest/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestTheCRDsAreCheckedAgainOnlyAfterPruning(t *testing.T) {
	r := &MetadataQuorumReconciler{Client: fake.NewClientBuilder().Build()}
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
		stored := &v1alpha1.MetadataQuorum{}
		r.notePruning(stored, stored.Status, time.Now())
		time.Sleep(time.Hour)
		if got := requests.Load(); got != 1 {
			t.Fatalf("got %d requests without pruning, want 1", got)
		}
		r.notePruning(stored, v1alpha1.MetadataQuorumStatus{Revision: "dropped"}, time.Now())
		time.Sleep(2 * crdCheckPeriod)
		if *r.crdProblem.Load() == "" {
			t.Error("the downgrade is not reported")
		}
	})
}
