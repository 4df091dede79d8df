package keyhttp

import (
	"net/http"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyhttp/request"
)

// prefixes are the served prefixes. None starts with another, so each key has at most one Table.
// Two Tables have no common state, so each request must stay within one prefix.
type prefixes []string

// outermost drops the prefixes that another one covers.
func outermost(given []string) prefixes {
	var kept prefixes
	for _, prefix := range slices.Sorted(slices.Values(given)) {
		if len(kept) == 0 || !strings.HasPrefix(prefix, kept[len(kept)-1]) {
			kept = append(kept, prefix)
		}
	}
	return kept
}

// ofKey returns the prefix that a key starts with.
func (p prefixes) ofKey(key string) (string, error) {
	for _, prefix := range p {
		if strings.HasPrefix(key, prefix) {
			return prefix, nil
		}
	}
	return "", request.Errorf(http.StatusForbidden, "%.300q is outside the prefixes of quorum serve, which are %q", key, p)
}

// ofRead returns the prefix of a read. A listing may be wider than its prefix, because Traefik and
// others list "flags" for "flags/".
func (p prefixes) ofRead(s request.Selection) (string, error) {
	var covered []string
	for _, prefix := range p {
		if s.Tree && strings.HasPrefix(prefix, s.Key) {
			covered = append(covered, prefix)
		}
	}

	switch len(covered) {
	case 0:
		return p.ofKey(s.Key)
	case 1:
		return covered[0], nil
	}
	return "", request.Errorf(http.StatusForbidden,
		"%q spans the prefixes %q: list each, or serve their common prefix", s.Key, covered)
}

// ofTxn returns the prefix that has the keys of all operations, of which there must be at least one.
func (p prefixes) ofTxn(ops []request.Operation) (string, error) {
	first, err := p.ofKey(ops[0].Key)
	if err != nil {
		return "", err
	}

	for _, op := range ops[1:] {
		other, err := p.ofKey(op.Key)
		if err != nil {
			return "", err
		}
		if other != first {
			return "", request.Errorf(http.StatusForbidden,
				"a transaction cannot span the prefixes %q and %q: serve their common prefix", first, other)
		}
	}
	return first, nil
}
