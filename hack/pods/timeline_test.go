//go:build e2e

package pods

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// timeline records when the members' Pods were replaced. It polls four times a second.
type timeline struct {
	old          map[string]*corev1.Pod
	replacements []*replacement       // in the order of removal
	elected      map[string]time.Time // when the status first named a Pod as the leader
	leader       string               // at the previous poll, because a handoff can end before the next
}

type replacement struct {
	pod, pool string
	led       bool      // the old Pod was the leader at its removal
	removed   time.Time // the old Pod began to terminate
	addressed time.Time // the new Pod got its IP address
	ready     time.Time
}

// recordTimeline runs a step that must replace every member's Pod.
func (s *suite) recordTimeline(ctx context.Context, step func(context.Context) (string, error)) (*timeline, string, error) {
	old, err := s.Members(ctx)
	if err != nil {
		return nil, "", err
	}
	line := &timeline{old: old, elected: map[string]time.Time{}}
	poll := func() {
		var mq v1alpha1.MetadataQuorum
		if s.Kube.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: s.Name}, &mq) != nil {
			return
		}
		if pods, err := s.Members(ctx); err == nil { // after the status, so that no handoff shows before its cause
			line.observe(time.Now(), pods, mq.Status.Leader)
		}
	}
	poll()
	stop := every(250*time.Millisecond, poll)
	result, err := step(ctx)
	stop()
	if err != nil {
		return nil, "", err
	}
	poll()
	for name := range old {
		if r := line.of(name); r == nil || r.ready.IsZero() {
			return nil, "", fmt.Errorf("%s was not replaced by a ready Pod", name)
		}
	}
	return line, result, nil
}

func (l *timeline) observe(now time.Time, pods map[string]*corev1.Pod, leader *v1alpha1.LeaderStatus) {
	if leader != nil && l.elected[leader.Pod].IsZero() {
		l.elected[leader.Pod] = now
	}
	for name, old := range l.old {
		pod := pods[name]
		if pod != nil && pod.UID == old.UID {
			continue
		}
		r := l.of(name)
		if r == nil {
			r = &replacement{pod: name, pool: old.Labels[v1alpha1.LabelPool], led: l.leader == name, removed: now}
			l.replacements = append(l.replacements, r)
		}
		if pod != nil && pod.Status.PodIP != "" && r.addressed.IsZero() {
			r.addressed = now
		}
		if pod != nil && scenario.PodReady(pod) && r.ready.IsZero() {
			r.ready = now
		}
	}
	if leader != nil {
		l.leader = leader.Pod
	}
}

func (l *timeline) of(pod string) *replacement {
	if i := slices.IndexFunc(l.replacements, func(r *replacement) bool { return r.pod == pod }); i >= 0 {
		return l.replacements[i]
	}
	return nil
}

func (l *timeline) inPool(pool string) []*replacement {
	return slices.DeleteFunc(slices.Clone(l.replacements), func(r *replacement) bool { return r.pool != pool })
}

// mostAtOnce returns how many of the members were down at the same time.
func mostAtOnce(replacements []*replacement) int {
	most := 0
	for i, r := range replacements {
		down := 1
		for _, earlier := range replacements[:i] {
			if earlier.ready.After(r.removed) {
				down++
			}
		}
		most = max(most, down)
	}
	return most
}

// every calls a function periodically in the background. stop waits for the last call.
func every(interval time.Duration, do func()) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(interval):
				do()
			}
		}
	})
	return func() {
		close(stopped)
		running.Wait()
	}
}
