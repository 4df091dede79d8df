package filesync

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A member turns away an address with many failed logins, and with it all other clients at that
// address. An open Table therefore backs off after a refused login. A Table that fails to open
// remembers nothing, so the sidecar must do the same between two loads.

type login struct{ user, password string }

// refusal is a login that the members keep refusing.
type refusal struct {
	login login
	since time.Time
}

// login returns the login that Open would use now.
func (s *syncer) login() login {
	if s.Security == nil {
		return login{}
	}
	security := cmp.Or(s.Security(), &client.Security{})
	return login{user: security.User, password: security.Password}
}

func isRefusedLogin(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == wire.SaslAuthenticationFailed
}

// pauseAfterRefusal waits before the next load. Another user or password ends the wait.
func (s *syncer) pauseAfterRefusal(ctx context.Context, refused login) {
	if s.refused == nil || s.refused.login != refused {
		s.refused = &refusal{login: refused, since: time.Now()}
	}

	retryAt := time.Now().Add(sleep.AfterRefusal(time.Since(s.refused.since)))
	for sleep.For(ctx, retryInterval) {
		if !time.Now().Before(retryAt) || s.login() != refused {
			return
		}
	}
}
