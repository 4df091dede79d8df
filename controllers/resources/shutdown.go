package resources

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// This file fits the members' shutdown delay and the backup's wait for them into their Pods' grace
// periods. See ADR 68.

const (
	shutdownDelayKey = "shutdown.delay.ms"

	// proxySyncTime is longer than Service proxies need to stop routing to a Pod. On GKE they write
	// their rules only every 10 s.
	proxySyncTime = 15 * time.Second

	// memberShutdownTime is longer than members need after their delay when they all stop.
	memberShutdownTime = 7 * time.Second
)

// delayShutdown makes a terminating member outlive its routes, because a connection to a Pod that
// is gone gets no response. The variable is not part of a revision, and spec.config overrides it.
func delayShutdown(s *corev1.PodSpec) {
	delay := min(proxySyncTime, gracePeriod(s)/4)
	c := &s.Containers[0]
	c.Env = append(c.Env, corev1.EnvVar{Name: config.ShutdownDelayVariable, Value: delay.String()})
}

func gracePeriod(s *corev1.PodSpec) time.Duration {
	const longest = 365 * 24 * 60 * 60 // seconds; more could overflow
	return time.Duration(min(*s.TerminationGracePeriodSeconds, longest)) * time.Second
}

// customShutdownDelay returns the user's delay for a pool. The members' parser reports an invalid one.
func customShutdownDelay(mq *v1alpha1.MetadataQuorum, pool string) (delay time.Duration, found bool) {
	settings, _ := customSettings(mq, pool)
	ms, err := strconv.ParseInt(strings.TrimSpace(settings[shutdownDelayKey]), 10, 32)
	return time.Duration(ms) * time.Millisecond, err == nil && ms >= 0
}

// checkShutdownDelay rejects a delay that leaves less than half of the grace period. The kubelet
// could otherwise kill the last leader before it has served the last records to the backup.
func checkShutdownDelay(mq *v1alpha1.MetadataQuorum, pool string, s *corev1.PodSpec) error {
	delay, found := customShutdownDelay(mq, pool)
	if !found || 2*delay <= gracePeriod(s) {
		return nil
	}

	_, field := customSettings(mq, pool)
	return &InvalidConfigError{Field: field, Problems: []string{fmt.Sprintf(
		"%s is %d, which is more than half of the Pod's grace period: lower it to %d, or set terminationGracePeriodSeconds to %d in the podTemplate",
		shutdownDelayKey, delay.Milliseconds(), (gracePeriod(s) / 2).Milliseconds(), wholeSeconds(2*delay))}}
}

// outliveVoters gives the backup a preStop sleep, so that it gets the last records when all Pods are
// deleted at once. Half of the grace period remains for the upload. user is the backup's own template.
func outliveVoters(mq *v1alpha1.MetadataQuorum, s, user *corev1.PodSpec) {
	delay, found := customShutdownDelay(mq, v1alpha1.PoolVoters)
	if !found {
		delay = proxySyncTime
	}
	sleep := wholeSeconds(delay + memberShutdownTime)
	if user.TerminationGracePeriodSeconds == nil {
		s.TerminationGracePeriodSeconds = new(max(*s.TerminationGracePeriodSeconds, 2*sleep))
	}

	c := &s.Containers[0]
	setDefault(&c.Lifecycle, corev1.Lifecycle{})
	setDefault(&c.Lifecycle.PreStop, corev1.LifecycleHandler{
		Sleep: &corev1.SleepAction{Seconds: min(sleep, *s.TerminationGracePeriodSeconds/2)},
	})
}

// wholeSeconds rounds up.
func wholeSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }
