package kube

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// decodingClient returns a client of an API server that answers each request with the result of respond.
func decodingClient(t *testing.T, respond func(*http.Request) (code int, body string)) client.WithWatch {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code, body := respond(r)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	kinds := meta.NewDefaultRESTMapper(nil)
	kinds.Add(v1alpha1.GroupVersion.WithKind("MetadataQuorum"), meta.RESTScopeNamespace)
	kinds.Add(v1alpha1.GroupVersion.WithKind("QuorumRecovery"), meta.RESTScopeNamespace)
	c, err := client.NewWithWatch(DecodeEachObject(&rest.Config{Host: server.URL}), client.Options{Scheme: scheme, Mapper: kinds})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestBadValueAffectsOnlyItsObject(t *testing.T) {
	quorums := []struct{ annotations, rest, want string }{
		{rest: `"spec": {"image": "12e4567", "podTemplate": {"spec": {"overhead": {"cpu": "1e-2000000000"}}}}`},
		{rest: `"spec": {"rollout": {"restartedAt": "2026-12-30T06:00:00z"}}`, want: `spec.rollout.restartedAt is "2026-12-30T06:00:00z", but must be a time such as`},
		{rest: `"spec": {"storage": {"size": "1e-2000000000"}}`, want: `spec.storage.size is "1e-2000000000", but must be a quantity such as`},
		{rest: `"spec": {"restore": {"toTime": "x"}, "storage": {"size": "1e1.5"}}`, want: `23:00:00Z; spec.storage.size is "1e1.5"`},
		{rest: `"spec": {}, "status": {"failingSince": "2026-12-30T06:00:00z"}`},
		{annotations: `"kraft-operator.io/undecodable": "copied"`, rest: `"spec": {}`},
	}
	var objects []string
	events := ""
	for i, q := range quorums {
		objects = append(objects, fmt.Sprintf(`{"apiVersion": "kraft-operator.io/v1alpha1", "kind": "MetadataQuorum",
			"metadata": {"name": "q%d", "annotations": {%s}}, %s}`, i, q.annotations, q.rest))
		events += `{"type": "ADDED", "object": ` + objects[i] + "}\n"
	}
	c := decodingClient(t, func(r *http.Request) (int, string) {
		switch {
		case r.URL.Query().Has("watch"):
			return http.StatusOK, events
		case strings.Contains(r.URL.Path, "/q2"):
			return http.StatusOK, objects[2]
		case strings.Contains(r.URL.Path, "/gone"):
			return http.StatusNotFound, `{"apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404}`
		}
		return http.StatusOK, `{"apiVersion": "kraft-operator.io/v1alpha1", "items": [` + strings.Join(objects, ",") + `], "kind": "MetadataQuorumList"}`
	})
	check := func(how string, i int, mq *v1alpha1.MetadataQuorum) {
		t.Helper()
		err, want := SpecError(mq), quorums[i].want
		if mq.Name != fmt.Sprint("q", i) || (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: object %d is %s with the error %v, want %q", how, i, mq.Name, err, want)
		}
	}

	var list v1alpha1.MetadataQuorumList
	if err := c.List(t.Context(), &list); err != nil || len(list.Items) != len(quorums) {
		t.Fatalf("listed %d quorums: %v", len(list.Items), err)
	}
	changes, err := c.Watch(t.Context(), &v1alpha1.MetadataQuorumList{})
	if err != nil {
		t.Fatal(err)
	}
	defer changes.Stop()
	for i := range quorums {
		check("list", i, &list.Items[i])
		event := <-changes.ResultChan()
		mq, ok := event.Object.(*v1alpha1.MetadataQuorum)
		if !ok {
			t.Fatalf("event %d is %v", i, event)
		}
		check("watch", i, mq)
	}
	written := &list.Items[2]
	written.Namespace = "a"
	if err := c.Status().Update(t.Context(), written); err != nil {
		t.Fatal(err)
	}
	check("write", 2, written)
	if err := c.Get(t.Context(), client.ObjectKey{Namespace: "a", Name: "gone"}, written); !apierrors.IsNotFound(err) {
		t.Errorf("got %v, want NotFound", err)
	}
}

// The spec of a recovery has only strings. A finished one must not run again because its status is damaged.
func TestRecoveryWithABadTimeStaysComplete(t *testing.T) {
	c := decodingClient(t, func(*http.Request) (int, string) {
		return http.StatusOK, `{"apiVersion": "kraft-operator.io/v1alpha1", "kind": "QuorumRecoveryList", "items": [{"metadata": {"name": "r"},
			"status": {"conditions": [{"type": "Complete", "status": "True", "lastTransitionTime": "2026-12-30T06:00:00z"}]}}]}`
	})
	var list v1alpha1.QuorumRecoveryList
	if err := c.List(t.Context(), &list); err != nil {
		t.Fatal(err)
	}
	if q := &list.Items[0]; !meta.IsStatusConditionTrue(q.Status.Conditions, v1alpha1.ConditionComplete) || q.Status.Conditions[0].LastTransitionTime.IsZero() {
		t.Errorf("got %+v, want a complete recovery whose status can be written", q.Status)
	}
}
