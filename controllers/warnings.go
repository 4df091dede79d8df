package controllers

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// warningPeriod is how long a Pod may take to start before its events are
	// read, and how long the answer is kept: for each such question the API
	// server goes through all events of the namespace.
	warningPeriod = time.Minute
	// warningTimeout is how long a pass waits for what only adds words.
	warningTimeout = 2 * time.Second
)

// warning is what a Pod's events said when they were read, which may be nothing.
type warning struct {
	word, sentence string
	read           time.Time
}

// cachedWarnings are those of one quorum's Pods. A stored one is never changed.
type cachedWarnings map[types.UID]warning

// observeWarnings finds out why Pods don't start whose status does not say: a
// volume that can't be attached or mounted is told of in events alone.
func (r *MetadataQuorumReconciler) observeWarnings(ctx context.Context, s *scope) {
	ctx, cancel := context.WithTimeout(ctx, warningTimeout)
	defer cancel()
	key := client.ObjectKeyFromObject(s.mq)
	stored, _ := r.warnings.Load(key)
	kept, _ := stored.(cachedWarnings)
	next := cachedWarnings{}
	why := func(pod types.UID, created time.Time) (word, sentence string) {
		if s.obs.Now.Sub(created) < warningPeriod {
			return "", ""
		}
		w, ok := kept[pod]
		if !ok || s.obs.Now.Sub(w.read) >= warningPeriod {
			w.word, w.sentence = r.lastWarning(ctx, key.Namespace, pod)
			w.read = s.obs.Now
		}
		next[pod] = w
		return w.word, w.sentence
	}
	for i := range s.obs.Pods {
		if p := &s.obs.Pods[i]; p.Phase == corev1.PodPending && p.Problem == "" {
			p.Problem, p.Detail = why(p.UID, p.Created)
		}
	}
	for i := range s.obs.FormatPods {
		if p := &s.obs.FormatPods[i]; p.Phase == corev1.PodPending && p.Problem == "" {
			p.Problem, p.Detail = why(p.UID, p.Created)
		}
	}
	r.warnings.Store(key, next)
}

// lastWarning is the Pod's newest event if that is a warning: after any other it
// has got further. What can't be read stays unknown.
func (r *MetadataQuorumReconciler) lastWarning(ctx context.Context, namespace string, pod types.UID) (word, sentence string) {
	var list eventsv1.EventList
	if err := r.APIReader.List(ctx, &list, client.InNamespace(namespace), client.MatchingFields{"regarding.uid": string(pod)}); err != nil {
		return "", ""
	}
	// The scheduler's word is in the status. Its times are finer than the kubelet's, and would look newer in the same second.
	told := slices.DeleteFunc(list.Items, func(e eventsv1.Event) bool { return e.Reason == "Scheduled" || e.Reason == "FailedScheduling" })
	if len(told) == 0 {
		return "", ""
	}
	last := slices.MaxFunc(told, func(a, b eventsv1.Event) int {
		return cmp.Or(lastSeen(&a).Compare(lastSeen(&b)), cmp.Compare(a.Name, b.Name))
	})
	if last.Type != corev1.EventTypeWarning {
		return "", ""
	}
	return last.Reason, shortNote(last.Note)
}

// lastSeen: the kubelet writes events of the old kind, others of the new.
func lastSeen(e *eventsv1.Event) time.Time {
	switch {
	case e.Series != nil:
		return e.Series.LastObservedTime.Time
	case !e.DeprecatedLastTimestamp.IsZero():
		return e.DeprecatedLastTimestamp.Time
	}
	return e.EventTime.Time
}
