package request

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"unicode/utf8"
)

// MaxOperations is the most that one transaction may have, as in Consul.
const MaxOperations = 128

// Operation is one step of a transaction. A PUT or DELETE is a transaction of one step.
type Operation struct {
	Verb  Verb
	Key   string
	Value []byte
	Index uint64 // the ModifyIndex that CAS, DeleteCAS and CheckIndex require
}

// Verb is the kind of an Operation.
type Verb string

// The verbs that are served.
const (
	Set            Verb = "set"
	CAS            Verb = "cas"
	Delete         Verb = "delete"
	DeleteCAS      Verb = "delete-cas"
	DeleteTree     Verb = "delete-tree"
	Get            Verb = "get"
	GetOrEmpty     Verb = "get-or-empty"
	GetTree        Verb = "get-tree"
	CheckIndex     Verb = "check-index"
	CheckNotExists Verb = "check-not-exists"
)

var (
	servedVerbs = []Verb{Set, CAS, Delete, DeleteCAS, DeleteTree, Get, GetOrEmpty, GetTree, CheckIndex, CheckNotExists}
	lockVerbs   = []Verb{"lock", "unlock", "check-session"}
)

// OnTree reports whether an operation concerns all keys that start with its Key.
func (op Operation) OnTree() bool { return op.Verb == DeleteTree || op.Verb == GetTree }

// step is an element of a transaction's body. Clients send the kinds that they do not use as null.
type step struct {
	KV *struct {
		Operation
		Flags                         uint64
		Session, Namespace, Partition string
	}
	Node, Service, Check, Session *json.RawMessage
}

// ParseOperations parses the body of a Txn. It stops at the first operation that it refuses. Each
// error is an *Error.
func ParseOperations(body []byte) ([]Operation, error) {
	if !utf8.Valid(body) { // the decoder would replace such bytes, and so name another key
		return nil, malformed("the transaction is not UTF-8")
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()

	var ops []Operation
	switch first, err := decoder.Token(); {
	case err == nil && first == nil: // Go's client sends no operations as null
	case first == json.Delim('['):
		if ops, err = parseSteps(decoder); err != nil {
			return nil, err
		}
	default:
		return nil, malformed(`expected a JSON array such as [{"KV": {"Verb": "get", "Key": "flags/a"}}]`)
	}

	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, malformed("the body goes on after the transaction")
	}
	return ops, nil
}

// parseSteps reads an array from after its opening bracket.
func parseSteps(decoder *json.Decoder) ([]Operation, error) {
	var ops []Operation
	for decoder.More() {
		if len(ops) == MaxOperations {
			return nil, Errorf(http.StatusRequestEntityTooLarge, "a transaction has at most %d operations", MaxOperations)
		}

		var s step
		if err := decoder.Decode(&s); err != nil {
			return nil, malformed("parse operation %d: %.300s", len(ops), err.Error())
		}
		if err := s.check(); err != nil {
			return nil, err
		}
		ops = append(ops, s.KV.Operation)
	}

	if last, _ := decoder.Token(); last != json.Delim(']') {
		return nil, malformed("the transaction's array is not closed")
	}
	return ops, nil
}

func (s step) check() error {
	kv := s.KV
	switch {
	case kv == nil || cmp.Or(s.Node, s.Service, s.Check, s.Session) != nil:
		return Errorf(http.StatusNotImplemented, "only KV operations are served")
	case kv.Flags != 0 || kv.Session != "" || slices.Contains(lockVerbs, kv.Verb):
		return errNoLocks
	case !slices.Contains(servedVerbs, kv.Verb):
		return malformed("there is no verb %.100q: expected one of %q", kv.Verb, servedVerbs)
	case kv.Key == "" && !kv.OnTree():
		return errNoKey
	}
	return cmp.Or(checkOnly("namespace", "default", kv.Namespace), checkOnly("partition", "default", kv.Partition))
}
