package keyhttp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyhttp/request"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// maxConflictTime limits the retries of a transaction with many keys, which unrelated writes can make
// the leader reject for ever.
const maxConflictTime = 10 * time.Second

var (
	errConditionFailed = errors.New("a condition does not hold")
	errConflicts       = errors.New("other writes keep conflicting with the transaction, so nothing was written: " +
		"use fewer keys, or delete a large tree with quorum delete --prefix")
)

// outcome is the result of a transaction. If it has failures, nothing was written.
type outcome struct {
	results  []pair
	failures []failure
}

// failure is an operation whose condition does not hold.
type failure struct {
	OpIndex int
	What    string
}

// txn runs operations atomically.
func (s *store) txn(ctx context.Context, ops []request.Operation) (outcome, error) {
	// The Table's idle timeout is not enough: on a full disk, successful reads would keep a write waiting.
	hasTree := slices.ContainsFunc(ops, request.Operation.OnTree)
	limit := s.timeout
	if hasTree || len(ops) > 1 {
		limit += maxConflictTime
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, &client.SilenceError{Limit: limit})
	defer cancel()

	if hasTree { // no condition can tell of a key that the Table does not have yet
		if err := s.table.Sync(ctx); err != nil {
			return outcome{}, err
		}
	}

	var last *attempt
	var firstConflict time.Time
	firstOffset, err := s.table.Txn(ctx, func(tx *client.Tx) error {
		switch {
		case last == nil:
		case firstConflict.IsZero():
			firstConflict = time.Now()
		case time.Since(firstConflict) > maxConflictTime:
			return errConflicts
		}
		last = newAttempt(tx)
		return last.run(ops)
	})

	switch {
	case errors.Is(err, errConditionFailed):
		return outcome{failures: last.failures}, nil
	case err != nil:
		return outcome{}, err
	}
	return outcome{results: last.committed(indexBaseOf(s.table.Status()), firstOffset)}, nil
}

// attempt is one run of a transaction, on one state of the Table.
type attempt struct {
	outcome
	tx   *client.Tx
	view client.TableView
	base indexBase

	positions    map[string]int64 // of each written key in the batch
	uncommitted  []int            // the results whose index is known only after the commit
	treeKeyBytes int              // the size of the keys that operations on trees have visited
}

func newAttempt(tx *client.Tx) *attempt {
	view := tx.View()
	return &attempt{tx: tx, view: view, base: indexBaseOf(view.Status), positions: map[string]int64{}}
}

// run goes on after a failed condition, because clients expect a list of all.
func (a *attempt) run(ops []request.Operation) error {
	for i, op := range ops {
		switch err := a.apply(op); {
		case errors.Is(err, errConditionFailed):
			a.failures = append(a.failures, failure{OpIndex: i, What: a.describeFailure(op)})
		case err != nil:
			return err
		}
	}

	if len(a.failures) > 0 {
		return errConditionFailed
	}
	return nil
}

func (a *attempt) apply(op request.Operation) error {
	switch {
	case op.Verb == request.Set:
		return a.put(op)
	case op.Verb == request.Delete:
		a.delete(op.Key)
		return nil
	case a.view.Status.Err != nil: // all other verbs read
		return a.view.Status.Err
	case op.OnTree():
		return a.applyToTree(op)
	}
	return a.applyToEntry(op)
}

// applyToEntry applies an operation that depends on the current entry of its key.
func (a *attempt) applyToEntry(op request.Operation) error {
	e, found := a.tx.Get(op.Key)
	hasIndex := found && isCommitted(e) && a.base.at(e.Offset) == op.Index

	switch {
	case op.Verb == request.CAS && (hasIndex || (!found && op.Index == 0)):
		return a.put(op)
	case op.Verb == request.DeleteCAS && hasIndex:
		a.delete(op.Key)
	case op.Verb == request.CheckIndex && hasIndex:
		return a.addResult(client.Entry{Key: e.Key, Offset: e.Offset})
	case (op.Verb == request.Get || op.Verb == request.GetOrEmpty) && found:
		return a.addResult(e)
	case op.Verb == request.GetOrEmpty:
		a.results = append(a.results, pair{key: op.Key})
	case (op.Verb == request.DeleteCAS || op.Verb == request.CheckNotExists) && !found:
	default:
		return errConditionFailed
	}
	return nil
}

func (a *attempt) describeFailure(op request.Operation) string {
	state := "the key does not exist"
	if e, found := a.tx.Get(op.Key); found && isCommitted(e) {
		state = fmt.Sprintf("the key exists with the index %d", a.base.at(e.Offset))
	} else if found {
		state = "an earlier operation has written the key"
	}
	return fmt.Sprintf("%s %q: %s", op.Verb, op.Key, state)
}

// applyToTree makes the transaction depend on each key of the tree, so that it never deletes or
// returns half of a concurrent commit.
func (a *attempt) applyToTree(op request.Operation) error {
	keys, err := a.keysOfTree(op.Key)
	if err != nil {
		return err
	}

	for _, key := range keys {
		e, found := a.tx.Get(key)
		if op.Verb == request.DeleteTree {
			a.delete(key)
		} else if found {
			if err := a.addResult(e); err != nil {
				return err
			}
		}
	}
	return nil
}

// keysOfTree returns the sorted keys that start with root, in the Table or among the transaction's
// writes. They include root even if it is absent, so that two replacements of an empty tree conflict.
func (a *attempt) keysOfTree(root string) ([]string, error) {
	keys := []string{root}
	for e := range a.view.List(root) {
		a.treeKeyBytes += len(e.Key)
		if a.treeKeyBytes > client.MaxRecordBytes {
			return nil, request.Errorf(http.StatusRequestEntityTooLarge,
				"the keys below %q do not fit into one transaction: take them in parts", root)
		}
		keys = append(keys, e.Key)
	}
	for key := range a.positions {
		if strings.HasPrefix(key, root) {
			keys = append(keys, key)
		}
	}

	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return key == "" }), nil
}

func (a *attempt) put(op request.Operation) error {
	a.tx.Put(op.Key, op.Value)
	a.notePosition(op.Key)
	return a.addResult(client.Entry{Key: op.Key, Offset: -1})
}

func (a *attempt) delete(key string) {
	a.tx.Delete(key)
	a.notePosition(key)
}

// notePosition follows client.Tx, whose batch has one record for each key, in the order of their first writes.
func (a *attempt) notePosition(key string) {
	if _, written := a.positions[key]; !written {
		a.positions[key] = int64(len(a.positions))
	}
}

func (a *attempt) addResult(e client.Entry) error {
	if e.Omitted != nil {
		return errOmitted(e.Key)
	}
	if !isCommitted(e) {
		a.uncommitted = append(a.uncommitted, len(a.results))
	}
	a.results = append(a.results, pairOf(e, a.base))
	return nil
}

// committed returns the results, once the batch is committed at an offset.
func (a *attempt) committed(base indexBase, firstOffset int64) []pair {
	for _, i := range a.uncommitted {
		a.results[i].index = base.at(firstOffset + a.positions[a.results[i].key])
	}
	return a.results
}

// isCommitted is false for an entry that the transaction itself has written.
func isCommitted(e client.Entry) bool { return e.Offset >= 0 }
