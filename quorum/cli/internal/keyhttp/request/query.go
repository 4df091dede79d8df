package request

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

const (
	defaultWait = 5 * time.Minute
	maxWait     = 10 * time.Minute

	oldSeparator = "seperator" //nolint:misspell // Consul has kept its early spelling
)

// generalParameters are those that Consul's clients may add to any request, from options that all
// their calls share. A route that has no use for one ignores it, as it does in Consul.
var generalParameters = []string{
	"dc", "datacenter", "ns", "partition", "token", "pretty",
	"index", "wait", "stale", "max_stale", "consistent", "leader", "cached", "near",
}

var (
	errNoKey   = malformed("expected a key")
	errNoLocks = Errorf(http.StatusNotImplemented, "sessions, locks and flags other than 0 are not served")
)

// query has the parameters of a request. None has two different values.
type query struct{ url.Values }

func parseQuery(raw string) (query, error) {
	values, err := url.ParseQuery(raw) // URL.Query would drop a malformed condition
	if err != nil {
		return query{}, malformed("parse the query: %v", err)
	}

	for name, given := range values {
		if len(slices.Compact(given)) > 1 {
			return query{}, malformed("the parameter %q has several values", name)
		}
	}
	return query{Values: values}, nil
}

// allow refuses every parameter but these and the general ones.
func (q query) allow(names ...string) error {
	for name := range q.Values {
		if !slices.Contains(names, name) && !slices.Contains(generalParameters, name) {
			return malformed("this request has no parameter %q: expected one of %q", name, slices.Concat(names, generalParameters))
		}
	}
	return nil
}

// isFalse reports whether a switch has a value such as "false". Consul would take it as set.
func (q query) isFalse(name string) bool {
	value := q.Get(name)
	if value == "" {
		return false
	}
	on, err := strconv.ParseBool(value)
	return err == nil && !on
}

func (q query) duration(name string) (time.Duration, error) {
	d, err := time.ParseDuration(cmp.Or(q.Get(name), "0"))
	if err != nil || d < 0 {
		return 0, malformed("%s=%q: expected a duration with a unit, such as 30s", name, q.Get(name))
	}
	return d, nil
}

// checkScope refuses a request that is meant for other data than the quorum's.
func checkScope(q query, header http.Header) error {
	return cmp.Or(
		checkOnly("datacenter", Datacenter, q.Get("dc"), q.Get("datacenter")),
		checkOnly("namespace", "default", q.Get("ns"), header.Get("X-Consul-Namespace")),
		checkOnly("partition", "default", q.Get("partition"), header.Get("X-Consul-Partition")),
	)
}

func checkOnly(kind, only string, given ...string) error {
	for _, name := range given {
		if name != "" && name != only {
			return malformed("there is no %s %q: omit it, or use %q", kind, name, only)
		}
	}
	return nil
}

func parseRead(key string, q query) (Request, error) {
	if err := q.allow("raw", "recurse", "keys", "separator", oldSeparator); err != nil {
		return nil, err
	}

	r := Read{Selection: Selection{Key: key, Tree: q.Has("recurse") || q.Has("keys")}, Pretty: q.Has("pretty")}
	switch {
	case key == "" && !r.Tree:
		return nil, errNoKey
	case q.Has("keys"):
		r.Form = AsKeys
		r.Separator = cmp.Or(q.Get("separator"), q.Get(oldSeparator))
	case q.Has("raw") && !r.Tree:
		r.Form = AsRaw
	}

	if err := cmp.Or(r.parseConsistency(q), r.parseWait(q)); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Read) parseConsistency(q query) (err error) {
	if r.MaxStale, err = q.duration("max_stale"); err != nil {
		return err
	}

	r.Stale = (q.Has("stale") && !q.isFalse("stale")) || r.MaxStale > 0
	if r.Stale && q.Has("consistent") {
		return malformed("stale and consistent exclude each other")
	}
	return nil
}

func (r *Read) parseWait(q query) (err error) {
	if r.Index, err = strconv.ParseUint(cmp.Or(q.Get("index"), "0"), 10, 64); err != nil {
		return malformed("index=%q: expected the number from X-Consul-Index", q.Get("index"))
	}

	wait, err := q.duration("wait")
	r.Wait = min(cmp.Or(wait, defaultWait), maxWait)
	return err
}

func parsePut(key string, q query) (Request, error) {
	if q.Has("acquire") || q.Has("release") || (q.Has("flags") && q.Get("flags") != "0") {
		return nil, errNoLocks
	}
	if err := q.allow("cas", "flags"); err != nil {
		return nil, err
	}
	return parseWrite(key, q, Set, CAS)
}

func parseDelete(key string, q query) (Request, error) {
	if err := q.allow("cas", "recurse"); err != nil {
		return nil, err
	}

	switch {
	case !q.Has("recurse"):
		return parseWrite(key, q, Delete, DeleteCAS)
	case q.Has("cas"):
		return nil, malformed("recurse and cas exclude each other")
	case q.isFalse("recurse"):
		return nil, malformed("recurse=%s would delete the whole tree in Consul: omit it to delete one key", q.Get("recurse"))
	}
	return Write{Operation: Operation{Verb: DeleteTree, Key: key}}, nil
}

// parseWrite returns a write of one key, with the first verb, or with the second if it has a condition.
func parseWrite(key string, q query, unconditional, conditional Verb) (Request, error) {
	if key == "" {
		return nil, errNoKey
	}
	if !q.Has("cas") {
		return Write{Operation: Operation{Verb: unconditional, Key: key}}, nil
	}

	index, err := strconv.ParseUint(q.Get("cas"), 10, 64)
	if err != nil {
		return nil, malformed("cas=%q: expected the key's ModifyIndex, or 0 for an absent key", q.Get("cas"))
	}
	return Write{Operation: Operation{Verb: conditional, Key: key, Index: index}}, nil
}

func parseTxn(_ string, q query) (Request, error) {
	return Txn{Pretty: q.Has("pretty")}, q.allow()
}
