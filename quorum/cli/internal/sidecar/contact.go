// Package sidecar has what `quorum sync` and `quorum serve` share: contact.go tells whether a Table
// follows the quorum, and warnings.go has the rule for repeated warnings.
//
// Do not rely on this package: it may change with any release.
package sidecar

import (
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

var errNoContact = errors.New("no member responds with current data")

// Contact tells how current a sidecar's keys are.
type Contact struct {
	Last time.Time // when they were last known to be current; before that, a time of the sidecar's start
	Err  error     // why the sidecar cannot follow the quorum, or nil
}

// Next returns the contact that a Table's status shows. A silence shorter than maxSilence is no error.
// The function trouble is client.Table.Trouble.
func (c Contact) Next(status client.TableStatus, maxSilence time.Duration, trouble func() error) Contact {
	next := Contact{Last: status.LastContact, Err: status.Err}
	if next.Last.IsZero() {
		next.Last = c.Last
	}
	if next.Err != nil || time.Since(next.Last) < maxSilence {
		return next
	}

	next.Err = errNoContact
	if cause := trouble(); cause != nil {
		next.Err = &DetailedError{Summary: errNoContact.Error(), Details: cause.Error()}
	}
	return next
}

// ReadyText is the response of /readyz for a sidecar that is ready. It stays ready without contact,
// so the text has the cause.
func (c Contact) ReadyText() string {
	text := fmt.Sprintf("ok; last contact %s ago", time.Since(c.Last).Round(time.Second))
	if c.Err != nil {
		text += "; cannot follow the quorum: " + c.Err.Error()
	}
	return text
}
