package main

import (
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
)

// accessLines returns one line for each change of access.
func accessLines(c access.Changes) []string {
	var lines []string
	if m := c.Mode; m != nil {
		line := fmt.Sprintf("mode %s -> %s", m.From, m.To)
		if m.From == "" {
			line = fmt.Sprintf("mode %s", m.To)
		}
		if m.To != v1alpha1.ModeTLS {
			line += ", in which every client can read and write all keys"
		}
		lines = append(lines, line)
	}

	for _, u := range c.Users {
		when := ""
		if !u.At.IsZero() {
			when = " at " + u.At.Format(time.RFC3339)
		}

		switch u.Change {
		case access.Added:
			lines = append(lines, fmt.Sprintf("user %s is added: %s", u.Name, u.To))
		case access.Revoked:
			lines = append(lines, fmt.Sprintf("user %s is revoked%s%s", u.Name, when, u.Revocation.Details()))
		case access.Rotated:
			lines = append(lines, fmt.Sprintf("user %s gets a new password%s; %s", u.Name, when, u.Rotation.Effect()))
		case access.Widened:
			lines = append(lines, fmt.Sprintf("user %s gains rights: %s -> %s", u.Name, u.From, u.To))
		case access.Narrowed:
			lines = append(lines, fmt.Sprintf("user %s loses rights: %s -> %s", u.Name, u.From, u.To))
		}
	}

	if len(lines) == 0 {
		return []string{"unchanged"}
	}
	return lines
}
