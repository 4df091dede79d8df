package access

import (
	"bytes"
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// After a rotation, a member tells which clients the end of the previous password would cut off.
//
// An open connection does not show that for our own client, which reads its password file only for a
// new connection. So the member closes such a connection now and then. The client reconnects, and
// its login shows which password it has. A Kafka client reads its password once, so the member
// leaves its connections open.

const (
	// reviewTicks is the number of ticks of Watch between two reviews of one connection. Each tick
	// takes an equal share of the connections, so that a fleet does not reconnect all at once.
	reviewTicks = uint64(15 * time.Minute / pollInterval)
	// reviewAfter spares the connections of commands that exit soon.
	reviewAfter = time.Minute
)

var errLogInAgain = errors.New("the client must log in again, because it has used the user's previous password")

// PreviousPasswordConnections counts, for each user whose previous password is still valid, the open
// connections that have logged in with it.
func (ctl *Control) PreviousPasswordConnections() map[string]int {
	ctl.sessions.mu.Lock()
	defer ctl.sessions.mu.Unlock()
	loaded := ctl.files.Load()
	if loaded == nil {
		return nil
	}

	counts := map[string]int{}
	for name, account := range loaded.Users {
		if account.Keys.Former != nil {
			counts[name] = 0
		}
	}
	for _, s := range ctl.sessions.byConn {
		if s.hasPreviousPassword(loaded) {
			counts[s.user]++
		}
	}
	return counts
}

// reviewPreviousPasswords closes or logs one tick's share of the connections that have logged in with
// a previous password.
func (ctl *Control) reviewPreviousPasswords(tick uint64) {
	for c, s := range ctl.dueForReview(tick) {
		if s.ownClient {
			c.Close(errLogInAgain)
			continue
		}

		name := "user:" + s.user
		if allowed, suppressed := ctl.previousLogins.allow(name, ctl.Now()); allowed {
			ctl.Log.Info("Found a connection with the user's previous password", "user", name, "peer", c.Remote.String(),
				"suppressed", suppressed)
		}
	}
}

func (ctl *Control) dueForReview(tick uint64) map[*transport.Conn]*session {
	ctl.sessions.mu.Lock()
	defer ctl.sessions.mu.Unlock()
	loaded := ctl.files.Load()
	if !loaded.hasPreviousPasswords() {
		return nil
	}

	due := map[*transport.Conn]*session{}
	for c, s := range ctl.sessions.byConn {
		hasTurn := c.ID%reviewTicks == tick%reviewTicks
		if hasTurn && time.Since(s.loggedIn) >= reviewAfter && s.hasPreviousPassword(loaded) {
			due[c] = s
		}
	}
	return due
}

func (loaded *files) hasPreviousPasswords() bool {
	for _, account := range loaded.Users {
		if account.Keys.Former != nil {
			return true
		}
	}
	return false
}

func (s *session) hasPreviousPassword(loaded *files) bool {
	former := loaded.Users[s.user].Keys.Former
	return former != nil && bytes.Equal(s.storedKey, former.Stored)
}
