package access

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// oracle knows from the manifests alone which credentials of a history must no longer work.
type oracle struct {
	origins     map[string]origin
	credentials map[credential]holders
}

// origin is why the oracle gives a user access.
type origin int

const (
	byEntry origin = iota + 1
	byDefault
)

// holders says who has a credential, besides the user's own clients.
type holders struct {
	since      time.Time // a thief may have it from then on
	namespaces []string
	revoked    string // why it has ended for good, or ""
	// unrecorded is true if it is newer than the restored Secrets. Only distrustBefore can then end it.
	unrecorded bool
}

func (o *oracle) clone() oracle {
	return oracle{origins: maps.Clone(o.origins), credentials: maps.Clone(o.credentials)}
}

// goBackTo forgets what neither the restored Secrets nor the manifest can tell the operator.
func (o *oracle) goBackTo(earlier oracle) {
	o.origins = maps.Clone(earlier.origins)
	for c, held := range o.credentials {
		o.credentials[c] = holders{since: held.since, unrecorded: true}
	}
	maps.Copy(o.credentials, earlier.credentials)
}

// give notes that a namespace has got a credential.
func (o *oracle) give(c credential, namespace string) {
	if held, known := o.credentials[c]; known && !slices.Contains(held.namespaces, namespace) {
		held.namespaces = slices.Concat(held.namespaces, []string{namespace})
		o.credentials[c] = held
	}
}

// forgetCopies keeps only the copies of which the remaining Secrets tell.
func (h *history) forgetCopies() {
	if _, hasRecord := h.Secrets[AuthoritySecret("q")]; hasRecord {
		return
	}

	_, hasRules := h.Secrets[MemberSecret("q", 0)]
	for c, held := range h.credentials {
		held.namespaces = nil
		if hasRules && c.password != "" && c.password == h.password(c.user) {
			held.namespaces = h.Secrets[UserSecret("q", c.user)].CopiedTo
		}
		h.credentials[c] = held
	}
}

// entryOf returns a user's entry, which has only the name if the list lacks it.
func entryOf(users []v1alpha1.UserSpec, name string) v1alpha1.UserSpec {
	if i := slices.IndexFunc(users, func(u v1alpha1.UserSpec) bool { return u.Name == name }); i >= 0 {
		return users[i]
	}
	return v1alpha1.UserSpec{Name: name}
}

// whyRevoked says why a credential must not work under the present manifest, or returns "".
func (h *history) whyRevoked(c credential, held holders) string {
	entry := entryOf(h.Spec.Users, c.user)
	switch {
	case held.revoked != "":
		return held.revoked
	case entry.DistrustBefore != nil && held.since.Before(entry.DistrustBefore.Time):
		return "it is older than distrustBefore"
	case slices.ContainsFunc(held.namespaces, func(n string) bool { return !slices.Contains(valueOf(entry.Namespaces), n) }):
		return "it is in a namespace that is not listed"
	}
	return ""
}

// follow shows the oracle a manifest that the operator sees. What that ends stays revoked. It returns
// the users that keep their entries.
func (h *history) follow() (stay []string) {
	for _, name := range historyUsers {
		var now origin
		switch role := entryOf(h.Spec.Users, name).Role; {
		case role != "" && role != v1alpha1.UserNone:
			now = byEntry
		case len(h.Spec.Users) == 0 && name != "team":
			now = byDefault
		}

		was := h.origins[name]
		h.origins[name] = now
		if was != 0 && now != 0 && (was != byEntry || now == byEntry) {
			stay = append(stay, name)
		}
	}

	for c, held := range h.credentials {
		if held.unrecorded {
			continue
		}
		held.revoked = h.whyRevoked(c, held)
		if held.revoked == "" && !slices.Contains(stay, c.user) {
			held.revoked = "its user was removed"
		}
		h.credentials[c] = held
	}

	if h.lost || h.forgot {
		h.replaceRevokedChoices()
	}
	return stay
}

// collect takes every credential that works from the users' Secrets.
func (h *history) collect() {
	member := h.memberFiles()
	for _, name := range historyUsers {
		for _, c := range []credential{{user: name, password: h.password(name)}, h.key(name)} {
			held, known := h.credentials[c]
			if (known && !held.unrecorded) || c.password+c.certificate == "" || !c.worksWith(member, h.Now) {
				continue
			}
			if !known {
				held.since = h.Now
			}
			held.unrecorded = false
			h.credentials[c] = held
		}
	}
}

func (h *history) expectRevoked(member *files) {
	for c, held := range h.credentials {
		if why := h.whyRevoked(c, held); why != "" && c.worksWith(member, h.Now) {
			h.violated(fmt.Sprintf("a credential of %s works, although %s; its password is %q", c.user, why, c.password))
		}
	}
}
