package access

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// Facts are one look at a quorum.
type Facts struct {
	Now       time.Time
	Quorum    string // its name
	Cluster   string // its id
	Bootstrap string // where clients come in
	Spec      v1alpha1.SecuritySpec
	Retain    bool          // the Secrets of the authority and of users outlive the resource, as its claims do
	Formatted bool          // a claim is formatted
	LastStep  identity.Step // as the status says; it counts only when no Secret tells
	Confirmed bool          // the status says that the members have their files, so one that misses a look is not behind

	Members   []Member            // that have a claim or a Pod, by node id
	Voters    []int32             // the voter set; empty: nobody tells
	Secrets   map[string]Secret   // those of SecretNames that exist, and the record's
	Passwords map[string]Password // what each passwordSecretName leads to, by user
}

// Member is one that needs a Secret.
type Member struct {
	NodeID   int32
	Hosts    []string // names and addresses for its certificate
	HasPod   bool
	Mounts   bool           // its Pod mounts its Secret
	Responds bool           // to the operator
	Follows  bool           // its leader hears from it
	Access   *status.Access // what it says of its files; nil: nothing
}

// Secret is one of the quorum's.
type Secret struct {
	Data    map[string][]byte
	Owned   bool // it goes with the resource
	Written time.Time
}

// Password is one that a user has chosen.
type Password struct {
	Text    string
	Version string // of its Secret
}

// AuthoritySecret holds the record.
func AuthoritySecret(quorum string) string { return quorum + "-authority" }

// MemberSecret holds a member's files.
func MemberSecret(quorum string, nodeID int32) string {
	return fmt.Sprintf("%s-member-%d", quorum, nodeID)
}

// UserSecret holds what a client needs.
func UserSecret(quorum, user string) string { return quorum + "-user-" + user }

// SecretNames are the Secrets that should exist beside the record's, and those that the record knows of.
func SecretNames(f Facts, r *Record) []string {
	names := wantedSecrets(f)
	if r != nil {
		names = append(names, r.Secrets...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func wantedSecrets(f Facts) []string {
	var names []string
	for _, m := range f.Members {
		names = append(names, MemberSecret(f.Quorum, m.NodeID))
	}
	for _, u := range Users(&f.Spec) {
		names = append(names, UserSecret(f.Quorum, u.Name))
	}
	return names
}

func (f Facts) hasPods() bool {
	return slices.ContainsFunc(f.Members, func(m Member) bool { return m.HasPod })
}

// members are the node ids of those that something is true of.
func (f Facts) members(is func(Member) bool) []int32 {
	var ids []int32
	for _, m := range f.Members {
		if is(m) {
			ids = append(ids, m.NodeID)
		}
	}
	return ids
}

// unmounted are the members whose Pods were made without their Secrets.
func (f Facts) unmounted() []int32 {
	return f.members(func(m Member) bool { return m.HasPod && !m.Mounts })
}
