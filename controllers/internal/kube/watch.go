package kube

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/metrics"
)

// This file feeds the informers. It lists in small pages, and counts every failure. An informer's own error handler does not
// see a refused connection, throttling, or an error in the middle of a watch.

var watchErrors = prometheus.NewCounterVec(prometheus.CounterOpts{
	Name: "kraft_operator_watch_errors_total", Help: "Failed attempts to list or watch a kind of objects.",
}, []string{"kind"})

func init() { metrics.Registry.MustRegister(watchErrors) }

func newInformer(from toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers) toolscache.SharedIndexInformer {
	kind := example.GetObjectKind().GroupVersionKind().Kind
	if kind == "" {
		kind = reflect.TypeOf(example).Elem().Name()
	}
	watchErrors.WithLabelValues(kind) // a series that starts at 0
	f := feed{from: toolscache.ToListerWatcherWithContext(from), kind: kind}
	return toolscache.NewSharedIndexInformer(&toolscache.ListWatch{ListWithContextFunc: f.list, WatchFuncWithContext: f.watch}, example, resync, indexers)
}

// feed lists and watches one kind.
type feed struct {
	from toolscache.ListerWatcherWithContext
	kind string
}

// list is used if the API server cannot stream the initial objects. It asks for the newest state, whatever the informer
// wants, because the API server ignores the limit for resource version 0.
func (f feed) list(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
	list, err := inPages(SlimForCache, func(next string) (runtime.Object, error) {
		return f.from.ListWithContext(ctx, metav1.ListOptions{Limit: objectsPerPage, Continue: next})
	})
	if err != nil {
		f.failed(ctx, err)
	}
	return list, err
}

func (f feed) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	failed := func(err error) {
		// An informer lists again after these responses, which a healthy API server also sends.
		expired := apierrors.IsResourceExpired(err) || apierrors.IsGone(err)
		cannotStream := options.SendInitialEvents != nil && (apierrors.IsInvalid(err) || apierrors.IsInternalError(err))
		if !expired && !cannotStream {
			f.failed(ctx, err)
		}
	}
	from, err := f.from.WatchWithContext(ctx, options)
	if err != nil {
		failed(err)
		return nil, err
	}
	events := make(chan watch.Event)
	to := watch.NewProxyWatcher(events)
	go func() {
		defer close(events)
		defer from.Stop()
		forward(from, events, to.StopChan(), failed)
	}()
	return to, nil
}

var errWatchClosed = errors.New("the watch was closed at once")

// forward passes on events until either side stops, and calls failed for each failure.
func forward(from watch.Interface, to chan<- watch.Event, stop <-chan struct{}, failed func(error)) {
	young := time.After(time.Second) //nolint:forbidigo // its test runs in virtual time
	for {
		select {
		case <-stop:
			return
		case <-young:
			young = nil
		case event, open := <-from.ResultChan():
			if !open {
				if young != nil { // client-go turns a timeout or a broken connection into an empty watch
					failed(errWatchClosed)
				}
				return
			}
			young = nil
			if event.Type == watch.Error {
				failed(apierrors.FromObject(event.Object))
			}
			select {
			case <-stop:
				return
			case to <- event:
			}
		}
	}
}

func (f feed) failed(ctx context.Context, err error) {
	if ctx.Err() == nil { // otherwise the informer is stopping
		watchErrors.WithLabelValues(f.kind).Inc()
		log.FromContext(ctx).Error(err, "Could not watch", "kind", f.kind)
	}
}
