package access

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

func (w *world) key(name string) credential {
	return credential{user: name, certificate: string(w.user(name)[identity.CertificateFile])}
}

func (w *world) expectRevocations(want ...string) {
	w.Helper()
	if !slices.Equal(w.revoked, want) {
		w.Fatalf("the announced revocations are %v, want %v", w.revoked, want)
	}
}

// keepFieldsOfPreviousRelease rewrites the record as the operator of 0.17.0 does.
func (w *world) keepFieldsOfPreviousRelease() {
	r := must(ReadRecord(w.Facts))
	for name, u := range r.Users {
		r.Users[name] = &user{
			Password: u.Password, Keys: u.Keys, FormerUntil: u.FormerUntil, Delivered: u.Delivered, Version: u.Version,
			LastChosen: u.LastChosen, Changed: u.Changed, Default: u.Default, Certified: u.Certified, Copied: u.Copied, Since: u.Since,
		}
	}
	w.Secrets[AuthoritySecret("q")] = Secret{Data: map[string][]byte{recordKey: must(json.Marshal(r))}}
}

func TestDistrustBeforeOutlastsRestoredSecrets(t *testing.T) {
	const ops = `{name: ops, role: Admin}`
	w := secured(t)
	app, password, key, backup := w.password("app"), w.password("ops"), w.key("ops"), maps.Clone(w.Secrets)
	entries := generatedApp + "," + withTime(ops, "distrustBefore", w.Now)

	for range 2 {
		w.list(entries, isSecured)
		w.expectLogin("app", app, true)
		w.expectLogin("ops", password, false)
		w.expectLogin("ops", w.password("ops"), true)
		if leaked, current := key.worksWith(w.memberFiles(), w.Now), w.key("ops").worksWith(w.memberFiles(), w.Now); leaked || !current {
			t.Fatalf("the leaked key works: %t, and the current one: %t", leaked, current)
		}
		w.Secrets = maps.Clone(backup)
	}
	w.expectRevocations("ops", "ops")
}

func TestDistrustBeforeRevokesOnceWhenItsTimeHasCome(t *testing.T) {
	w := secured(t)
	w.list(generatedApp, isSecured)
	w.revoked = nil
	first, entry := w.password("app"), withTime(generatedApp, "distrustBefore", w.Now.Add(time.Hour))
	w.list(entry, isSecured)
	w.expectRevocations()

	w.Now = w.Now.Add(time.Hour)
	w.list(entry, isSecured)
	w.expectLogin("app", first, false)
	second := w.password("app")

	// A downgrade drops the field, and the upgrade brings it back.
	w.list(generatedApp, isSecured)
	w.keepFieldsOfPreviousRelease()
	w.list(entry, isSecured)

	delete(w.Secrets, AuthoritySecret("q"))
	w.list(entry, v1alpha1.ReasonNewAuthority)
	w.expectLogin("app", second, true)
	w.expectRevocations("app")
}

// A commit has a Secret and a manifest, and the operator can see either first.
func TestDistrustBeforeSparesAPasswordThatTheSameCommitChooses(t *testing.T) {
	for _, first := range []string{"both", "the Secret", "the manifest"} {
		t.Run(first, func(t *testing.T) {
			w, generated := choosing(t)
			entry := withTime(chosenApp, "distrustBefore", w.Now)
			if first == "the manifest" {
				w.list(entry, v1alpha1.ReasonInvalidSecret)
				w.expectLogin("app", "chosen", false)
			}
			w.Passwords["app"] = Password{Text: "new"}
			if first == "the Secret" {
				w.list(chosenApp, isSecured)
			}

			w.list(entry, isSecured)
			w.expectLogin("app", "new", true)
			w.expectLogin("app", "chosen", false)
			w.expectLogin("app", generated, false)
			w.expectRevocations("ops", "app")

			w.Passwords["app"] = Password{Text: "chosen"}
			w.list(chosenApp, v1alpha1.ReasonInvalidSecret)
			w.expectLogin("app", "chosen", false)
		})
	}
}

func TestDistrustBeforeSparesNoPasswordThatHasReturned(t *testing.T) {
	w, _ := choosing(t)
	entry := withTime(chosenApp, "distrustBefore", w.Now)
	for _, password := range []string{"new", "chosen"} {
		w.Passwords["app"] = Password{Text: password}
		w.list(chosenApp, isSecured)
	}

	w.list(entry, v1alpha1.ReasonInvalidSecret)
	w.expectLogin("app", "chosen", false)
}

func TestARevokedUsersPreviousChosenPasswordIsRefused(t *testing.T) {
	w, _ := choosing(t)
	w.Passwords["app"] = Password{Text: "new"}
	w.list(chosenApp, isSecured)
	w.Now = w.Now.Add(2 * previousPasswordTTL)
	w.list(`{name: app, role: None}`, isSecured)

	w.Passwords["app"] = Password{Text: "chosen"}
	w.list(chosenApp, v1alpha1.ReasonInvalidSecret)
	w.expectLogin("app", "chosen", false)
}

func TestARevokedGeneratedPasswordIsRefusedAsAChosenOne(t *testing.T) {
	w, _ := choosing(t)
	w.list(`{name: app, role: Append}`, isSecured)
	generated := w.password("app")
	w.list(`{name: app, role: None}`, isSecured)

	w.Passwords["app"] = Password{Text: generated}
	w.list(chosenApp, v1alpha1.ReasonInvalidSecret)
	w.expectLogin("app", generated, false)
}

func TestOnlyANamespaceThatHasHadACopyRevokesByLeaving(t *testing.T) {
	w := secured(t)
	w.list(`{name: app, role: Read, namespaces: [a, b, misspelled]}`, isSecured)
	copied := w.copyTo("app", "a")
	w.list(`{name: app, role: Read, namespaces: [a, b]}`, isSecured)
	w.expectLogin("app", copied, true)

	w.list(`{name: app, role: Read, namespaces: [b]}`, isSecured)
	w.expectLogin("app", copied, false)
	w.expectLogin("app", w.password("app"), true)
	w.expectRevocations("ops", "app")
}

func TestANamespaceThatLeavesLosesThePreviousPasswordToo(t *testing.T) {
	const listed = `{name: app, role: Read, namespaces: [a]}`
	for name, wait := range map[string]func(*world){
		"during the rotation": func(*world) {},
		"after the rotation":  func(w *world) { w.run(spreads) },
	} {
		t.Run(name, func(t *testing.T) {
			w := secured(t)
			w.list(listed, isSecured)
			w.Spec.Users = usersOf(withTime(listed, "rotateBefore", w.Now))
			w.reconcile()
			copied := w.copyTo("app", "a")
			wait(w)

			w.list(`{name: app, role: Read}`, isSecured)
			w.expectLogin("app", copied, false)
		})
	}
}

func TestAnUpgradeRevokesNoUserWithCopies(t *testing.T) {
	const listed = `{name: app, role: Read, namespaces: [a]}`
	w := secured(t)
	w.list(listed, isSecured)
	w.keepFieldsOfPreviousRelease()

	w.list(listed, isSecured)
	w.copyTo("app", "a")
	w.list(listed, isSecured)
	w.expectRevocations("ops")
}
