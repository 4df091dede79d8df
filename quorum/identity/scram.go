package identity

import (
	"bytes"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

// Mechanism is the one way to log in with a password. No member ever sees the password.
const Mechanism = "SCRAM-SHA-512"

// iterations is the fewest that Java's client accepts.
const iterations = 4096

// Keys is what a member keeps of a password (RFC 5802). By them nobody can log in, but who has them can play the member.
type Keys struct {
	Salt       []byte `json:"salt,omitempty"`
	Iterations int    `json:"iterations,omitempty"`
	Stored     []byte `json:"stored"`
	Server     []byte `json:"server"`
	// Former holds Stored and Server of a password that is still good. It has the same salt: a member sends that before it
	// knows which of the two a client has.
	Former *Keys `json:"former,omitempty"`
}

// NewPassword makes one that nobody can guess. It needs no quotes anywhere.
func NewPassword() string { return rand.Text() }

// KeysOf turns a password into keys, with a salt of its own.
func KeysOf(password string) (Keys, error) {
	salt := make([]byte, 16)
	rand.Read(salt)
	return keysOf(password, salt)
}

// For turns the same user's next password into keys, with the salt of these if they have one.
func (k Keys) For(password string) (Keys, error) {
	if len(k.Salt) == 0 {
		return KeysOf(password)
	}
	return keysOf(password, k.Salt)
}

func keysOf(password string, salt []byte) (Keys, error) {
	salted, err := pbkdf2.Key(sha512.New, password, salt, iterations, sha512.Size)
	if err != nil {
		return Keys{}, err
	}
	stored := sha512.Sum512(mac(salted, "Client Key"))
	return Keys{Salt: salt, Iterations: iterations, Stored: stored[:], Server: mac(salted, "Server Key")}, nil
}

// Decoy is what the login of a user is checked against who does not exist. No password fits it, but it looks like others: the same
// secret gives a user the same salt, whenever and of whichever member a stranger asks for it.
func Decoy(secret []byte, user string) Keys {
	return Keys{Salt: mac(secret, "salt of "+user)[:16], Iterations: iterations, Stored: mac(secret, "key of "+user)}
}

func mac(key []byte, message string) []byte {
	h := hmac.New(sha512.New, key)
	h.Write([]byte(message))
	return h.Sum(nil)
}

// ErrLogin is all that is told of a login that failed: not whether there is such a user.
var ErrLogin = errors.New("authentication failed: wrong user or password")

// Login is the member's side of one login. Its errors tell nothing that a stranger may not know.
type Login struct {
	User string // who wants to log in

	clientNonce string // the client's part of the nonce
	nonce       string // of both sides; empty: nothing has come yet
	header      string // of the client's first message (gs2-header)
	clientFirst string // what stood behind it
	serverFirst string // the answer to it
	keys        Keys
}

// noBinding begins the header: the login is not bound to the connection.
const noBinding = "n,"

// Next answers the client's next message. With done the client has logged in as User. find knows the keys of each user.
func (l *Login) Next(message []byte, find func(user string) (Keys, bool)) (answer []byte, done bool, err error) {
	if l.nonce == "" {
		answer, err = l.begin(message, rand.Text(), find)
		return answer, false, err
	}
	answer, err = l.finish(message)
	return answer, err == nil, err
}

func (l *Login) begin(message []byte, nonce string, find func(string) (Keys, bool)) ([]byte, error) {
	malformed := errors.New("authentication failed: the first message is no SCRAM without channel binding")
	rest, ok := strings.CutPrefix(string(message), noBinding)
	onBehalf, bare, more := strings.Cut(rest, ",")
	attributes := strings.Split(bare, ",")
	if !ok || !more || len(attributes) < 2 {
		return nil, malformed
	}
	name, named := strings.CutPrefix(attributes[0], "n=")
	theirs, has := strings.CutPrefix(attributes[1], "r=")
	if !named || !has || theirs == "" {
		return nil, malformed
	}
	l.User = strings.NewReplacer("=2C", ",", "=3D", "=").Replace(name)
	if onBehalf != "" && onBehalf != "a="+name {
		return nil, errors.New("authentication failed: nobody can log in for somebody else")
	}
	if l.keys, ok = find(l.User); !ok {
		return nil, ErrLogin
	}
	l.header, l.clientFirst, l.clientNonce, l.nonce = noBinding+onBehalf+",", bare, theirs, theirs+nonce
	l.serverFirst = fmt.Sprintf("r=%s,s=%s,i=%d", l.nonce, base64.StdEncoding.EncodeToString(l.keys.Salt), l.keys.Iterations)
	return []byte(l.serverFirst), nil
}

// finish checks the client's proof. The answer proves to the client that this side knows the keys.
func (l *Login) finish(message []byte) ([]byte, error) {
	at := bytes.LastIndex(message, []byte(",p="))
	if l.serverFirst == "" || at < 0 {
		return nil, ErrLogin
	}
	without := string(message[:at])
	proof, err := base64.StdEncoding.DecodeString(string(message[at+3:]))
	attributes := strings.Split(without, ",")
	if err != nil || len(proof) != sha512.Size || len(attributes) < 2 || attributes[0] != "c="+base64.StdEncoding.EncodeToString([]byte(l.header)) {
		return nil, ErrLogin
	}
	// librdkafka before 2.6.1 says its own part twice.
	if nonce := attributes[1]; nonce != "r="+l.nonce && nonce != "r="+l.clientNonce+l.nonce {
		return nil, ErrLogin
	}
	all := l.clientFirst + "," + l.serverFirst + "," + without
	l.serverFirst = "" // one proof for each nonce
	key := make([]byte, sha512.Size)
	for keys := &l.keys; keys != nil; keys = keys.Former {
		subtle.XORBytes(key, proof, mac(keys.Stored, all))
		if stored := sha512.Sum512(key); subtle.ConstantTimeCompare(stored[:], keys.Stored) == 1 {
			return []byte("v=" + base64.StdEncoding.EncodeToString(mac(keys.Server, all))), nil
		}
	}
	return nil, ErrLogin
}
