package access

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// Record is all that the other Secrets are made from.
type Record struct {
	Cluster     string           `json:"cluster"`
	Step        identity.Step    `json:"step"`
	Phase       phase            `json:"phase,omitempty"`
	Authorities []*authority     `json:"authorities"` // the oldest first
	Users       map[string]*user `json:"users"`
	Secrets     []string         `json:"secrets"` // that may exist: the operator has no right to list them
}

const recordKey = "record.json"

// ReadRecord reads the record among the facts' Secrets. It is nil if there is none. The error quotes nothing of it.
func ReadRecord(f Facts) (*Record, error) {
	secret, ok := f.Secrets[AuthoritySecret(f.Quorum)]
	if !ok {
		return nil, nil
	}
	r := &Record{}
	if json.Unmarshal(secret.Data[recordKey], r) != nil || !r.valid() {
		return nil, fmt.Errorf("Secret %s is not as the operator wrote it: put back what it held, or delete it to get a new authority", AuthoritySecret(f.Quorum))
	}
	if r.Cluster != f.Cluster { // left by a quorum of this name whose claims were deleted
		return &Record{Secrets: r.Secrets}, nil
	}
	return r, nil
}

// valid parses the authorities, and reports whether the rest of this package can work with the record.
func (r *Record) valid() bool {
	for _, u := range r.Users {
		if u == nil {
			return false
		}
	}
	n := len(r.Authorities)
	return slices.Contains([]identity.Step{identity.StepPlain, identity.StepBoth, identity.StepTLS}, r.Step) &&
		(n > 0 && r.Phase == settled || n > 1 && (r.Phase == introducing || r.Phase == switching)) &&
		!slices.ContainsFunc(r.Authorities, func(a *authority) bool { return a == nil || a.parse() != nil }) && r.newest().signs != nil
}

func (r *Record) empty() bool { return r == nil || len(r.Authorities) == 0 }

// StepOf is the step in force. It never depends on what members answer: nobody can talk the operator into plain.
func StepOf(f Facts, r *Record) identity.Step {
	mode := f.Spec.ModeOrDefault()
	switch {
	case !f.hasPods() && (mode == v1alpha1.ModeTLS || mode == v1alpha1.ModeMixed && !f.Formatted):
		return identity.StepTLS // nobody has to be taken along
	case f.hasPods() && !slices.ContainsFunc(f.Members, func(m Member) bool { return m.Mounts }):
		return identity.StepPlain // whatever an old record says
	case !r.empty():
		return r.Step
	}
	if rules := survivingRules(f); rules != nil {
		return rules.Step
	}
	switch {
	case f.LastStep != "":
		return f.LastStep
	case f.hasPods() && len(f.unmounted()) == 0:
		return identity.StepTLS
	}
	return identity.StepPlain
}

// survivingRules are step and users as a member's Secret has them; nil: none has.
func survivingRules(f Facts) *identity.Access {
	for _, m := range f.Members {
		secret := f.Secrets[MemberSecret(f.Quorum, m.NodeID)]
		properties, err := config.ReadProperties(secret.Data[identity.AccessFile])
		if err != nil || len(authoritiesIn(f, secret)) == 0 {
			continue
		}
		if rules, err := identity.ParseAccess(properties); err == nil {
			return rules
		}
	}
	return nil
}

// begin fills an empty record. If there was one before, the other Secrets tell all of it but the authorities' keys.
func (r *Record) begin(f Facts) error {
	r.Cluster = f.Cluster
	for _, m := range f.Members {
		for _, a := range authoritiesIn(f, f.Secrets[MemberSecret(f.Quorum, m.NodeID)]) {
			if !slices.ContainsFunc(r.Authorities, func(b *authority) bool { return a.PEM == b.PEM }) {
				r.Authorities = append(r.Authorities, a)
			}
		}
	}
	if err := r.recoverUsers(f); err != nil {
		return err
	}
	return r.addAuthority(f.Now)
}
