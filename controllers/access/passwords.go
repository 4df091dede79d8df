package access

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// This file gives a user its password, and rotates it. A password is either generated, or chosen: it
// then comes from passwordSecretName. The members know the current password and the previous one.

// previousPasswordTTL is how long a replaced password stays valid. Clients read their password only
// when they start.
const previousPasswordTTL = 7 * 24 * time.Hour

// PasswordKey is the key of the password in a user's Secret and in a passwordSecretName.
const PasswordKey = identity.PasswordFile

// Rotation is a change of a user's password that leaves the previous one valid.
type Rotation struct {
	User          string    `json:"-"`
	PreviousUntil time.Time `json:"previousUntil"`
	// EndsEarlier is true if the password before the previous one was still valid, and ends at once.
	EndsEarlier bool `json:"endsEarlier,omitempty"`
}

// Effect says when the user's other passwords end.
func (r Rotation) Effect() string {
	effect := "the previous one works until " + r.PreviousUntil.UTC().Format(time.RFC3339)
	if r.EndsEarlier {
		effect += ", and the one before that ends at once"
	}
	return effect
}

// generatedPassword is a generated password, and the time when it was generated.
type generatedPassword struct {
	Text    string    `json:"text"`
	Changed time.Time `json:"changed,omitzero"`
}

// printable matches valid passwords: printable ASCII without spaces. Clients and their configuration
// files treat other characters inconsistently.
var printable = regexp.MustCompile(`^[!-~]{1,512}$`)

// chosen returns the password from a user's passwordSecretName, or "" if it is missing or invalid.
func (f Facts) chosen(name string) string {
	return printable.FindString(strings.TrimRight(f.Passwords[name].Text, "\r\n"))
}

// updatePassword takes the password of passwordSecretName, which may be "", or generates one. It also
// ends the previous one in time. The result is nil unless it rotates the password.
func (u *user) updatePassword(f Facts, spec v1alpha1.UserSpec, chosen string) (*Rotation, error) {
	if u.Keys.Former == nil || f.Now.After(u.FormerUntil) {
		u.endPreviousPassword()
	}

	secret, exists := f.Secrets[UserSecret(f.Quorum, spec.Name)]
	u.Delivered = u.Delivered || (u.Password != "" && string(secret.Data[PasswordKey]) == u.Password)
	isChosen := u.hasChosenPassword(spec.Name)
	tooOld := func(changed time.Time) bool {
		return spec.RotateBefore != nil && !spec.RotateBefore.After(f.Now) && changed.Before(spec.RotateBefore.Time)
	}

	next, changed := "", f.Now.UTC()
	switch {
	case spec.PasswordSecretName != nil:
		next = chosen
		if next == u.Password && u.Delivered {
			u.Version = f.Passwords[spec.Name].Version
		}
	case isChosen && u.Replaced != nil && !tooOld(u.Replaced.Changed):
		// This reverts the choice. A third password would end the one that running clients still have.
		next, changed = u.Replaced.Text, u.Replaced.Changed
		u.Version = ""
	case u.Password == "", isChosen, u.Delivered && (!exists || tooOld(u.Changed)):
		next = identity.NewPassword()
		u.Version = ""
	}
	if chosen != "" {
		u.noteChoice(spec.Name, chosen, f.Now)
	}
	if next == "" || next == u.Password {
		return nil, nil
	}

	var replaced *generatedPassword
	if chosen != "" && !isChosen {
		replaced = &generatedPassword{Text: u.Password, Changed: u.Changed}
	}
	rotation, err := u.change(spec.Name, next, replaced, f.Now)
	u.Changed = changed
	return rotation, err
}

func (u *user) hasChosenPassword(name string) bool {
	return u.LastChosen == passwordDigest(name, u.Password)
}

// noteChoice remembers a chosen password before it becomes the current one.
func (u *user) noteChoice(name, password string, now time.Time) {
	digest := passwordDigest(name, password)
	if digest == u.LastChosen {
		return
	}

	u.ChosenAt = time.Time{}
	if isNew := u.Password != "" && u.Password != password && digest != u.PreviousChosen; isNew {
		u.ChosenAt = now.UTC()
	}
	u.PreviousChosen = u.LastChosen
	u.LastChosen = digest
}

func (u *user) endPreviousPassword() {
	u.Keys.Former = nil
	u.FormerUntil = time.Time{}
	u.Replaced = nil
}

// change sets a new password. The last password that clients received stays valid for
// previousPasswordTTL, and replaced is the value of user.Replaced if that is the current one.
func (u *user) change(name, password string, replaced *generatedPassword, now time.Time) (*Rotation, error) {
	keys, err := u.Keys.For(password)
	if err != nil {
		return nil, fmt.Errorf("derive the keys of user %s: %w", name, err)
	}

	// After a return to the previous password, clients may have either, even if the Secret never had the current one.
	keys.Former = u.Keys.Former
	returns := u.Password != "" && keys.Former != nil && bytes.Equal(keys.Stored, keys.Former.Stored)
	endsEarlier := u.Delivered && keys.Former != nil && !returns
	if u.Delivered || returns {
		keys.Former = &identity.Keys{Stored: u.Keys.Stored, Server: u.Keys.Server}
		u.FormerUntil = now.Add(previousPasswordTTL)
		u.Replaced = replaced
	}

	rotates := u.Password != "" && keys.Former != nil
	u.Password = password
	u.Keys = keys
	u.Delivered = false
	if !rotates {
		return nil, nil
	}
	return &Rotation{User: name, PreviousUntil: u.FormerUntil.Truncate(time.Second).UTC(), EndsEarlier: endsEarlier}, nil
}

// resalt derives new SCRAM keys, so that keys which an attacker learned with a member's stolen files
// become useless.
func (r *Record) resalt() (err error) {
	for _, u := range r.Users {
		if u.Keys, err = identity.KeysOf(u.Password); err != nil {
			return err
		}
	}
	return nil
}
