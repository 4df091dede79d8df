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
	// warningPeriod is how long a Pod may be pending before its events are read, and how long the result
	// is cached. Each such request makes the API server scan all events of the namespace.
	warningPeriod = time.Minute
	// warningTimeout limits the requests for events. It is short, because they only improve a message.
	warningTimeout = 2 * time.Second
)

// warning is the result of reading a Pod's events. It may be empty.
type warning struct {
	word, sentence string
	read           time.Time
}

// cachedWarnings holds the warnings of one quorum's Pods. It is not modified after it is stored.
type cachedWarnings map[types.UID]warning

// observeWarnings finds out why a Pod is pending when its status does not say. Failures to attach or
// mount a volume appear only in events.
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
	if p := s.backup.live; p != nil && p.Status.Phase == corev1.PodPending {
		if word, _ := problem(p); word == "" {
			s.backup.warning.word, s.backup.warning.sentence = why(p.UID, p.CreationTimestamp.Time)
		}
	}
	r.warnings.Store(key, next)
}

// lastWarning returns the Pod's newest event if that is a warning. A later normal event means that the
// Pod has made progress. Errors are ignored.
func (r *MetadataQuorumReconciler) lastWarning(ctx context.Context, namespace string, pod types.UID) (word, sentence string) {
	var list eventsv1.EventList
	if err := r.APIReader.List(ctx, &list, client.InNamespace(namespace), client.MatchingFields{"regarding.uid": string(pod)}); err != nil {
		return "", ""
	}
	// Skip the scheduler's events. The Pod's status has the same information, and their finer timestamps
	// would sort them after kubelet events of the same second.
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

// lastSeen returns when an event last occurred. The kubelet still writes the deprecated fields.
func lastSeen(e *eventsv1.Event) time.Time {
	switch {
	case e.Series != nil:
		return e.Series.LastObservedTime.Time
	case !e.DeprecatedLastTimestamp.IsZero():
		return e.DeprecatedLastTimestamp.Time
	}
	return e.EventTime.Time
}
