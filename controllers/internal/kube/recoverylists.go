package kube

import (
	"context"
	"errors"
	"sync"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// listTurnTimeout is how long a worker waits for another one that lists the recoveries of the same namespace.
const listTurnTimeout = 2 * time.Second

var errListBusy = errors.New("the list for another quorum takes long: delete the namespace's QuorumRecoveries that are no longer needed")

// RecoveryLists lets the quorums of a namespace share one list of its QuorumRecoveries. Otherwise a team with large
// recoveries and many quorums would occupy all workers. The zero value is ready to use.
type RecoveryLists struct {
	byNamespace sync.Map // a *recoveryList
}

type recoveryList struct {
	done  chan struct{} // closed when items and err are set
	items []v1alpha1.QuorumRecovery
	err   error
}

// Get returns the recoveries of a namespace. The caller must not change them.
//
// A list is reused for twice as long as it took, which is normally a few milliseconds. A slow list outlasts the members'
// status, so the reconcile that waited for it can decide nothing, and the next one must not wait again.
func (l *RecoveryLists) Get(ctx context.Context, api client.Reader, namespace string) ([]v1alpha1.QuorumRecovery, error) {
	stored, shared := l.byNamespace.LoadOrStore(namespace, &recoveryList{done: make(chan struct{})})
	list := stored.(*recoveryList)
	if shared {
		select {
		case <-list.done:
			return list.items, list.err
		case <-time.After(listTurnTimeout): //nolint:forbidigo // its tests run in virtual time
			return nil, errListBusy
		}
	}
	defer close(list.done)
	expire := func() { l.byNamespace.CompareAndDelete(namespace, list) }
	began := time.Now() //nolint:forbidigo // its tests run in virtual time
	found, err := ListInPages[v1alpha1.QuorumRecoveryList](ctx, api, func(obj client.Object) client.Object {
		Slim(obj)
		return obj
	}, client.InNamespace(namespace))
	if err != nil {
		list.err = err
		expire()
		return nil, err
	}
	list.items = found.Items
	time.AfterFunc(2*time.Since(began), expire) //nolint:forbidigo // its tests run in virtual time
	return list.items, nil
}

// Forget makes the next call of Get list again. Call it after a write.
func (l *RecoveryLists) Forget(namespace string) { l.byNamespace.Delete(namespace) }
