package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/metrics"
)

// runInformer runs an informer of Secrets, which the operator does not watch, on an API server that cannot stream lists.
func runInformer(t *testing.T, list func(metav1.ListOptions) (runtime.Object, error), changes func() (watch.Interface, error)) toolscache.SharedIndexInformer {
	informer := newInformer(&toolscache.ListWatch{
		ListWithContextFunc: func(_ context.Context, o metav1.ListOptions) (runtime.Object, error) { return list(o) },
		WatchFuncWithContext: func(_ context.Context, o metav1.ListOptions) (watch.Interface, error) {
			if o.SendInitialEvents != nil {
				return nil, apierrors.NewInvalid(metav1.SchemeGroupVersion.WithKind("ListOptions").GroupKind(), "", nil)
			}
			return changes()
		},
	}, &corev1.Secret{}, 0, nil)
	_ = informer.SetWatchErrorHandler(func(*toolscache.Reflector, error) {}) // the default reads the real clock
	go informer.RunWithContext(logr.NewContext(t.Context(), logr.Discard()))
	return informer
}

func countedWatchErrors(t *testing.T) (sum float64) {
	families, err := metrics.Registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		for _, series := range family.GetMetric() {
			if family.GetName() == "kraft_operator_watch_errors_total" && series.GetLabel()[0].GetValue() == "Secret" {
				sum += series.GetCounter().GetValue()
			}
		}
	}
	return sum
}

func TestFailingWatchIsCounted(t *testing.T) {
	refused := &url.Error{Err: &net.OpError{Err: &os.SyscallError{Err: syscall.ECONNREFUSED}}}
	endsWith := func(err *apierrors.StatusError) watch.Interface {
		w := watch.NewFakeWithChanSize(1, false)
		w.Error(&err.ErrStatus)
		return w
	}
	for name, test := range map[string]struct {
		listErr error
		changes func() (watch.Interface, error)
		fails   bool
	}{
		"a quiet watch":  {changes: func() (watch.Interface, error) { return watch.NewFake(), nil }},
		"an expired one": {changes: func() (watch.Interface, error) { return endsWith(apierrors.NewResourceExpired("old")), nil }},
		"a failing list": {fails: true, listErr: errors.New("forbidden")},
		"no connection":  {fails: true, changes: func() (watch.Interface, error) { return nil, refused }},
		"throttling":     {fails: true, changes: func() (watch.Interface, error) { return nil, apierrors.NewTooManyRequests("later", 1) }},
		"an empty watch": {fails: true, changes: func() (watch.Interface, error) { return watch.NewEmptyWatch(), nil }},
		"an error inside": {fails: true, changes: func() (watch.Interface, error) {
			return endsWith(apierrors.NewInternalError(errors.New("decode"))), nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				count := func() float64 { return countedWatchErrors(t) }
				runInformer(t, func(metav1.ListOptions) (runtime.Object, error) { return &corev1.SecretList{}, test.listErr }, test.changes)
				for range 3 { // the alert needs a failure in each of its windows
					before := count()
					time.Sleep(5 * time.Minute)
					if failed := count() > before; failed != test.fails {
						t.Fatalf("counted %v failures in five minutes", count()-before)
					}
				}
			})
		})
	}
}

func TestInformerListsInPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const objects = 25
		informer := runInformer(t, func(o metav1.ListOptions) (runtime.Object, error) {
			if o.Limit != objectsPerPage || o.ResourceVersion != "" {
				t.Errorf("the API server would send all objects for %+v", o)
			}
			page := &corev1.SecretList{ListMeta: metav1.ListMeta{ResourceVersion: "7"}}
			first, _ := strconv.Atoi(o.Continue)
			for i := first; i < min(first+objectsPerPage, objects); i++ {
				page.Items = append(page.Items, corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(i)}})
			}
			if first+objectsPerPage < objects {
				page.Continue = fmt.Sprint(first + objectsPerPage)
			}
			return page, nil
		}, func() (watch.Interface, error) { return watch.NewFake(), nil })
		time.Sleep(time.Second)
		if got := len(informer.GetStore().List()); got != objects || informer.LastSyncResourceVersion() != "7" {
			t.Errorf("got %d objects at version %q, want %d at 7", got, informer.LastSyncResourceVersion(), objects)
		}
	})
}
