package act

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// appending builds a reconcile of a single voter whose log ends at end.
func appending(at time.Time, end int64) *scope {
	mq := fixture.Quorum()
	return &scope{Snapshot: observe.Snapshot{Quorum: mq, Obs: fixture.SingleVoter(observe.WantOf(mq, "image"), at, end)}}
}

// scopeWithRevision returns the scope of quorum q, which has one stored revision to build Pods from.
func scopeWithRevision(t *testing.T) *scope {
	t.Helper()
	mq := fixture.Quorum()
	return &scope{Snapshot: observe.Snapshot{Quorum: mq, Revisions: []appsv1.ControllerRevision{fixture.Revision(t, mq)}}}
}

// run executes a step, and keeps its outcome in s.
func run(ctx context.Context, r *Runner, s *scope, step plan.Step) error {
	s.done = r.Run(ctx, &s.Snapshot, step)
	return s.done.Err
}

// answering returns a Runner whose API server gives the same response to every request.
func answering(t *testing.T, code int, retryAfter, body string) *Runner {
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

func servedBy(t *testing.T, handler http.HandlerFunc) *Runner {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	mapper := meta.NewDefaultRESTMapper(nil)
	mapper.Add(corev1.SchemeGroupVersion.WithKind("Pod"), meta.RESTScopeNamespace)
	cl, err := client.New(WithoutEvictionRetries(&rest.Config{Host: server.URL, QPS: -1}), client.Options{Scheme: clientgoscheme.Scheme, Mapper: mapper})
	if err != nil {
		t.Fatal(err)
	}
	return &Runner{Now: time.Now, Client: cl, APIReader: cl}
}

func problemStatus(code int, reason, message string) string {
	return fmt.Sprintf(`{"kind":"Status","apiVersion":"v1","status":"Failure","reason":%q,"message":%q,"code":%d}`, reason, message, code)
}

const exceededQuota = "exceeded quota: tight, requested: pods=1, used: pods=3, limited: pods=3"

// refusing returns a Runner whose API server rejects the creation of one object, if says is not
// empty. It also lists the other objects that were created or deleted.
func refusing(name, says string) (*Runner, *[]string) {
	var done []string
	return &Runner{Now: time.Now, Client: interceptor.NewClient(nil, interceptor.Funcs{
		Create: func(_ context.Context, _ client.WithWatch, obj client.Object, options ...client.CreateOption) error {
			if obj.GetName() == name && says != "" {
				return apierrors.NewForbidden(corev1.Resource("pods"), name, errors.New(says))
			}
			if !isDryRun(options) {
				done = append(done, obj.GetName())
			}
			return nil
		},
		Delete: func(_ context.Context, _ client.WithWatch, obj client.Object, _ ...client.DeleteOption) error {
			done = append(done, "delete "+obj.GetName())
			return nil
		},
	})}, &done
}

func isDryRun(options []client.CreateOption) bool {
	return len(new(client.CreateOptions).ApplyOptions(options).DryRun) > 0
}
