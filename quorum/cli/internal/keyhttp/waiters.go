package keyhttp

import (
	"sync"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyhttp/request"
)

// waiter is a read that waits. Its channels have room for one signal, which stands for any number.
type waiter struct {
	changed  chan struct{} // a selected key may have changed
	troubled chan struct{} // the Table cannot follow the quorum
}

// waiters finds the reads that a changed key concerns, at a cost that does not depend on the others.
// It is safe for concurrent use.
type waiters struct {
	mu          sync.Mutex
	bySelection map[request.Selection]map[*waiter]struct{}
	// rootLengths counts the waiters for trees by the length of their root. Only these starts of a
	// changed key need a lookup.
	rootLengths map[int]int
	count       int
}

func newWaiters() *waiters {
	return &waiters{bySelection: map[request.Selection]map[*waiter]struct{}{}, rootLengths: map[int]int{}}
}

func (ws *waiters) add(s request.Selection) *waiter {
	w := &waiter{changed: make(chan struct{}, 1), troubled: make(chan struct{}, 1)}
	ws.mu.Lock()
	defer ws.mu.Unlock()

	if ws.bySelection[s] == nil {
		ws.bySelection[s] = map[*waiter]struct{}{}
	}
	ws.bySelection[s][w] = struct{}{}
	ws.count++
	if s.Tree {
		ws.rootLengths[len(s.Key)]++
	}
	return w
}

func (ws *waiters) remove(s request.Selection, w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()

	delete(ws.bySelection[s], w)
	if len(ws.bySelection[s]) == 0 {
		delete(ws.bySelection, s)
	}
	ws.count--

	if s.Tree {
		ws.rootLengths[len(s.Key)]--
		if ws.rootLengths[len(s.Key)] == 0 {
			delete(ws.rootLengths, len(s.Key))
		}
	}
}

func (ws *waiters) len() int {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return ws.count
}

// keyChanged signals the waiters for a key, and for the trees that have it.
func (ws *waiters) keyChanged(key string) {
	ws.mu.Lock()
	defer ws.mu.Unlock()

	for w := range ws.bySelection[request.Selection{Key: key}] {
		signal(w.changed)
	}
	for length := range ws.rootLengths {
		if length > len(key) {
			continue
		}
		for w := range ws.bySelection[request.Selection{Key: key[:length], Tree: true}] {
			signal(w.changed)
		}
	}
}

func (ws *waiters) allChanged() { ws.each(func(w *waiter) { signal(w.changed) }) }

func (ws *waiters) troubled() { ws.each(func(w *waiter) { signal(w.troubled) }) }

func (ws *waiters) each(f func(*waiter)) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, group := range ws.bySelection {
		for w := range group {
			f(w)
		}
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
