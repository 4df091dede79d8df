package controllers

import "time"

const (
	// longestInterval is the longest time between two reconciles of a quorum in production.
	longestInterval = quietPeriod
	// scaledIntervalMin keeps the short intervals from becoming a busy loop.
	scaledIntervalMin = 200 * time.Millisecond
)

// interval returns an interval of production, shortened in the ratio of MaxPoll to longestInterval. Use it for the delay until
// the operator looks again, but never for a timeout or a safety limit. Zero stays zero, so that tests see a missing delay.
func (r *MetadataQuorumReconciler) interval(production time.Duration) time.Duration {
	if r.MaxPoll == 0 {
		return production
	}
	scaled := time.Duration(float64(production) / float64(longestInterval) * float64(r.MaxPoll))
	return min(max(scaled, scaledIntervalMin), production, r.MaxPoll)
}
