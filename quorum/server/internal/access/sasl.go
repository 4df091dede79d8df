package access

import (
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

const (
	// loginTimeout limits the time from SaslHandshake to the client's proof.
	loginTimeout = 30 * time.Second
	// failedLoginPause delays the response to a failed login, to slow down password guessing.
	failedLoginPause = 100 * time.Millisecond
)

var errLoginTimeout = fmt.Errorf("%w: the login took longer than %v", errAccess, loginTimeout)

// Handshake starts a login and ends any earlier one.
func Handshake(c *transport.Conn, r *wire.Request, h *wire.SaslHandshakeRequest) *wire.SaslHandshakeResponse {
	response := &wire.SaslHandshakeResponse{Mechanisms: []string{identity.Mechanism}}
	if h.Mechanism != identity.Mechanism {
		response.Error = wire.UnsupportedSaslMechanism
	} else {
		*stateOf(c) = connState{
			Principal: anonymous, login: new(identity.Login), loginStarted: time.Now(),
			ownClient: r.ClientID == wire.OwnClientID, bare: r.Version == 0,
		}
	}
	return response
}

// Authenticate handles the next token of a login. After a failure it also returns transport.ErrCloseAfterResponses, as Kafka
// closes the connection, so that each wrong password counts against the limit of failed connections per address.
func (ctl *Control) Authenticate(c *transport.Conn, a *wire.SaslAuthenticateRequest) (*wire.SaslAuthenticateResponse, error) {
	if stateOf(c).login == nil {
		return &wire.SaslAuthenticateResponse{Error: wire.IllegalSaslState, Message: "a login begins with SaslHandshake"}, nil
	}
	token, err := ctl.logIn(c, a.Token)
	if err != nil {
		return &wire.SaslAuthenticateResponse{Error: wire.SaslAuthenticationFailed, Message: err.Error()}, transport.ErrCloseAfterResponses
	}
	return &wire.SaslAuthenticateResponse{Token: token}, nil
}

// ExpectsBareToken reports whether the connection's next frame is a SASL token without a request header, as old clients send
// it after SaslHandshake version 0.
func ExpectsBareToken(c *transport.Conn) bool { return stateOf(c).bare }

// BareToken handles such a token and returns the response frame. The format has no error response, so a failure just closes
// the connection.
func (ctl *Control) BareToken(c *transport.Conn, frame []byte) ([][]byte, error) {
	token, err := ctl.logIn(c, frame)
	if err != nil {
		return nil, err
	}
	return wire.BareToken(token), nil
}

// logIn advances the connection's login by one token. It uses the current access files, even if they
// were reloaded after the login started.
func (ctl *Control) logIn(c *transport.Conn, token []byte) ([]byte, error) {
	principal, loaded := stateOf(c), ctl.files.Load()
	if time.Since(principal.loginStarted) > loginTimeout {
		c.Close(errLoginTimeout) // a client would take an error response for a wrong password
		return nil, errLoginTimeout
	}

	response, done, err := principal.login.Next(token, func(user string) (identity.Keys, bool) {
		if account, ok := loaded.Users[user]; ok {
			return account.Keys, true
		}
		// An unknown user gets fake keys, so that a login does not reveal which users exist. They are derived
		// from access.properties, a secret that all members share.
		return identity.Decoy(loaded.raw[0], user), true
	})
	user := principal.login.User
	switch {
	case err != nil:
		name := anonymous.name // an unknown name is not logged: it may be a password in the wrong field
		if _, exists := loaded.Users[user]; exists {
			name = loaded.user(user).name
		}
		ctl.reject(name, c.Remote.String(), err.Error())
		select {
		case <-time.After(failedLoginPause):
		case <-ctl.Done:
		}
		return nil, err
	case done:
		if err := ctl.loggedIn(loaded, c); err != nil {
			return nil, err
		}
	}
	return response, nil
}

// loggedIn gives a connection the rights of the user whose password it has just proven.
func (ctl *Control) loggedIn(loaded *files, c *transport.Conn) error {
	state := stateOf(c)
	user := state.login.User
	s := &session{
		user: user, storedKey: state.login.StoredKey, account: loaded.Users[user],
		loggedIn: time.Now(), ownClient: state.ownClient,
	}
	*state = connState{Principal: loaded.user(user), files: loaded}
	if err := ctl.track(c, s); err != nil {
		c.Close(err) // a client would take an error response for a wrong password, and might not retry
		return err
	}
	c.Authenticated = true // lifts the limit on frame size, since the next frame may be a large append

	if !s.hasPreviousPassword(loaded) {
		return nil
	}
	if allowed, suppressed := ctl.previousLogins.allow(state.name, ctl.Now()); allowed {
		ctl.Log.Info("Accepted a login with the user's previous password", "user", state.name, "peer", c.Remote.String(),
			"suppressed", suppressed)
	}
	return nil
}
