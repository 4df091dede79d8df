package identity

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
)

// The example of RFC 7677 (user, password, nonces, salt) with SHA-512, as MailKit's tests have it.
const (
	clientFirst = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO"
	serverNonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	serverFirst = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
	clientFinal = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ=="
	serverFinal = "v=ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw=="
)

func pencil(t testing.TB) func(string) (Keys, bool) {
	salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	keys, err := keysOf("pencil", salt)
	if err != nil {
		t.Fatal(err)
	}
	return func(user string) (Keys, bool) { return keys, user == "user" || user == "a,b=c" }
}

func TestScramAsPublished(t *testing.T) {
	var l Login
	if got, err := l.begin([]byte(clientFirst), serverNonce, pencil(t)); err != nil || string(got) != serverFirst {
		t.Fatalf("got %s, %v", got, err)
	}
	if got, err := l.finish([]byte(clientFinal), pencil(t)); err != nil || string(got) != serverFinal {
		t.Fatalf("got %s, %v", got, err)
	}
	if _, err := l.finish([]byte(clientFinal), pencil(t)); err == nil {
		t.Error("the same proof was taken twice")
	}
}

func TestWrongLogins(t *testing.T) {
	for name, test := range map[string]struct{ first, final string }{
		"an unknown user":           {strings.Replace(clientFirst, "n=user", "n=nobody", 1), ""},
		"no message":                {"", ""},
		"channel binding":           {strings.Replace(clientFirst, "n,", "p=tls-exporter,", 1), ""},
		"for another user":          {strings.Replace(clientFirst, "n,,", "n,a=ops,", 1), ""},
		"without a nonce":           {"n,,n=user,r=", ""},
		"another nonce":             {clientFirst, strings.Replace(clientFinal, "$k0", "$k1", 1)},
		"another header":            {clientFirst, strings.Replace(clientFinal, "biws", "eSws", 1)},
		"a wrong proof":             {clientFirst, strings.Replace(clientFinal, "p=gM", "p=gN", 1)},
		"a short proof":             {clientFirst, clientFinal[:len(clientFinal)-8]},
		"no proof":                  {clientFirst, "c=biws"},
		"the second message at all": {clientFirst, ""},
	} {
		var l Login
		_, err := l.begin([]byte(test.first), serverNonce, pencil(t))
		if strings.HasPrefix(test.first, "n,,n=user,r=r") {
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			_, err = l.finish([]byte(test.final), pencil(t))
		}
		if err == nil {
			t.Errorf("%s: logged in", name)
		}
	}
	if _, err := new(Login).finish([]byte(clientFinal), pencil(t)); !errors.Is(err, ErrLogin) {
		t.Errorf("the last message first: %v", err)
	}
}

func TestNamesWithCommasAndExtensions(t *testing.T) {
	var l Login
	if _, done, err := l.Next([]byte("n,a=a=2Cb=3Dc,n=a=2Cb=3Dc,r=xyz,tokenauth=true"), pencil(t)); err != nil || done || l.User != "a,b=c" {
		t.Errorf("got %q, %v", l.User, err)
	}
}

// librdkafka before 2.6.1 repeats its part of the nonce.
func TestOlderLibrdkafkaLogsIn(t *testing.T) {
	find := pencil(t)
	for nonce, want := range map[string]bool{"": true, "xyz": true, "xyzxyz": false, "a": false} {
		var l Login
		first, err := l.begin([]byte("n,,n=user,r=xyz"), "123", find)
		if err != nil {
			t.Fatal(err)
		}
		keys, _ := find("user")
		salted, _ := pbkdf2.Key(sha512.New, "pencil", keys.Salt, keys.Iterations, sha512.Size)
		without := "c=biws,r=" + nonce + "xyz123"
		proof := make([]byte, sha512.Size)
		subtle.XORBytes(proof, mac(salted, "Client Key"), mac(keys.Stored, "n=user,r=xyz,"+string(first)+","+without))
		if _, err := l.finish([]byte(without+",p="+base64.StdEncoding.EncodeToString(proof)), find); (err == nil) != want {
			t.Errorf("%q before the nonce: %v", nonce, err)
		}
	}
}

func TestPasswordRevokedDuringALogin(t *testing.T) {
	old, _ := pencil(t)("user")
	newSalt, _ := KeysOf("another")
	sameSalt, _ := old.For("another")
	rotating := sameSalt
	rotating.Former = &old
	for name, test := range map[string]struct {
		keys         Keys
		exists, want bool
	}{
		"unchanged":                   {old, true, true},
		"replaced":                    {newSalt, true, false},
		"replaced with the same salt": {sameSalt, true, false},
		"still valid as the former":   {rotating, true, true},
		"user removed":                {old, false, false},
	} {
		var l Login
		if _, err := l.begin([]byte(clientFirst), serverNonce, pencil(t)); err != nil {
			t.Fatal(err)
		}
		if _, done, err := l.Next([]byte(clientFinal), func(string) (Keys, bool) { return test.keys, test.exists }); done != test.want {
			t.Errorf("%s: logged in: %t (%v), want %t", name, done, err, test.want)
		}
	}
}

// FuzzLogin sends two arbitrary messages. They must not cause a panic, and only the published exchange may log in.
func FuzzLogin(f *testing.F) {
	f.Add([]byte(clientFirst), []byte(clientFinal))
	f.Add([]byte("n,a=a=2Cb=3Dc,n=a=2Cb=3Dc,r=xyz,tokenauth=true"), []byte("c=biws,r=xyz,p="))
	find := pencil(f)
	f.Fuzz(func(t *testing.T, first, final []byte) {
		var l Login
		if _, err := l.begin(first, serverNonce, find); err != nil {
			return
		}
		response, done, err := l.Next(final, find)
		if done != (err == nil) || done && (l.User != "user" || string(response) != serverFinal) {
			t.Errorf("user %q: response %q, done %t, error %v", l.User, response, done, err)
		}
		if _, done, _ := l.Next(final, find); done {
			t.Error("a second proof was accepted")
		}
	})
}
