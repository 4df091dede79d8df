package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestCompareTellsGainedFromLostRights(t *testing.T) {
	for _, c := range []struct {
		from, to string
		want     ChangeKind
	}{
		{from: `role: Read`, to: `role: Append`, want: Widened},
		{from: `role: Admin`, to: `role: Append`, want: Narrowed},
		{from: `role: Append, writePrefix: a/`, to: `role: Append`, want: Widened},
		{from: `role: Append, writePrefix: a/`, to: `role: Append, writePrefix: a/b/`, want: Narrowed},
		{from: `role: Append, writePrefix: a/`, to: `role: Append, writePrefix: b/`, want: Widened},
		{from: `role: Read, writePrefix: a/`, to: `role: Read`},
		{from: `role: Read, readPrefixes: [a/]`, to: `role: Read`, want: Widened},
		{from: `role: Read, readPrefixes: [a/]`, to: `role: Read, readPrefixes: [a]`, want: Widened},
		{from: `role: Read, readPrefixes: [a/, b/]`, to: `role: Read, readPrefixes: [b/]`, want: Narrowed},
		{from: `role: Read, readPrefixes: [a/, b/]`, to: `role: Read, readPrefixes: [b/, a/, a/x]`},
		{from: `role: Append, readPrefixes: [a/], writePrefix: a/`, to: `role: Append, readPrefixes: [a/]`},
		{from: `role: Append, readPrefixes: [a/, b/], writePrefix: a/`, to: `role: Append, readPrefixes: [a/, b/]`, want: Widened},
		{from: `role: Admin, writePrefix: a/`, to: `role: Append`, want: Widened},
		{from: `role: Read, groupPrefix: g-`, to: `role: Read`, want: Widened},
		{from: `role: Read`, to: `role: Read, groupPrefix: g-`, want: Narrowed},
		{from: `role: Read, namespaces: [a]`, to: `role: Read, namespaces: [b]`, want: Widened},
		{from: `role: Read, namespaces: [a, b]`, to: `role: Read, namespaces: [b]`, want: Narrowed},
	} {
		grants := func(fields string) Grants { return Wanted(v1alpha1.ModeTLS, usersOf("{name: u, "+fields+"}")) }
		var got ChangeKind
		if users := Compare(grants(c.from), grants(c.to), CredentialChanges{}).Users; len(users) > 0 {
			got = users[0].Change
		}
		if got != c.want {
			t.Errorf("{%s} to {%s}: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestRemovingANamespaceShowsTheRevocationAndItsCause(t *testing.T) {
	w := secured(t)
	w.list(`{name: ci, role: Read, namespaces: [team-a]}`, isSecured)
	w.copyTo("ci", "team-a")
	f, stored := w.Facts, w.Spec
	f.Members = []Member{{NodeID: 0}}
	f.Spec.Users = usersOf(`{name: ci, role: Read}`)

	p := must(Next(f, must(ReadRecord(f))))
	got := Compare(Granted(f, &stored), Wanted(v1alpha1.ModeTLS, p.Users), p.Credentials).Users
	if len(got) != 2 || got[0].Change != Revoked || !strings.Contains(got[0].Revocation.Details(), "namespace team-a") {
		t.Errorf("got %+v, want a revocation that names the namespace, and a new user", got)
	}
}

func TestDeletingTheListShowsThatTheDefaultsReturn(t *testing.T) {
	w := secured(t)
	w.list(`{name: app, role: Read}, {name: billing, role: Read}`, isSecured)
	f, stored := w.Facts, w.Spec
	f.Members = []Member{{NodeID: 0}}
	f.Spec = v1alpha1.SecuritySpec{Mode: new(v1alpha1.ModeMixed)}

	p := must(Next(f, must(ReadRecord(f))))
	changes := Compare(Granted(f, &stored), Wanted(v1alpha1.ModeMixed, p.Users), p.Credentials)
	got := []string{fmt.Sprint(*changes.Mode)}
	for _, u := range changes.Users {
		got = append(got, fmt.Sprint(u.Name, " ", u.Change))
	}
	if got, want := strings.Join(got, ", "), "{TLS Mixed}, app Revoked, app Added, billing Revoked, ops Added"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
