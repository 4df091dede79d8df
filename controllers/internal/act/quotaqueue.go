package act

import (
	"slices"

	"sigs.k8s.io/controller-runtime/pkg/client"
)

// podRequest creates a member's Pod.
type podRequest struct {
	nodeID int32
	send   func(...client.CreateOption) error
}

// quotaQueue holds the planned Pods that a ResourceQuota has rejected in this step, in the order of the step.
//
// The deletion of a Pod starts both a reconcile and the quota's recount, so room often appears between
// two requests. A later Pod must not take that room only because its request came after the recount.
type quotaQueue struct{ waiting []podRequest }

func (q *quotaQueue) add(request podRequest) { q.waiting = append(q.waiting, request) }

func (q *quotaQueue) has(nodeID int32) bool {
	return slices.ContainsFunc(q.waiting, func(r podRequest) bool { return r.nodeID == nodeID })
}

func (q *quotaQueue) remove(nodeID int32) {
	q.waiting = slices.DeleteFunc(q.waiting, func(r podRequest) bool { return r.nodeID == nodeID })
}

// retryBefore sends the waiting requests again if a dry run shows room for next, and otherwise returns
// that dry run's error. The retries are no dry runs, because a webhook may enlarge only a real Pod.
func (q *quotaQueue) retryBefore(next podRequest) error {
	if len(q.waiting) == 0 {
		return nil
	}
	if err := next.send(client.DryRunAll); err != nil {
		return err
	}

	for _, request := range slices.Clone(q.waiting) {
		if request.send() == nil {
			q.remove(request.nodeID)
		}
	}
	return nil
}
