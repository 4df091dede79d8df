package backup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Keys are the user's encryption keys. The first one encrypts, and all of them decrypt. Nil means no encryption.
type Keys []Key

// Key is an AES-256-GCM key.
type Key struct {
	ID   string // derived from the key; stored in each object that it encrypts
	aead cipher.AEAD
}

// ParseKeys reads one key of 32 bytes in base64 from each line. A text without a key is an error, so that an empty Secret
// never leads to an unencrypted backup.
func ParseKeys(text []byte) (Keys, error) {
	const how = "expected 32 bytes in base64 on each line, as `openssl rand -base64 32` prints them"
	var keys Keys
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		raw, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(raw) != 32 {
			return nil, fmt.Errorf("line %d is not a key: %s", i+1, how)
		}
		block, err := aes.NewCipher(raw)
		if err != nil {
			return nil, err
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(append([]byte("quorum backup key id\x00"), raw...))
		keys = append(keys, Key{ID: hex.EncodeToString(sum[:8]), aead: aead})
	}
	if len(keys) == 0 {
		return nil, errors.New("it contains no key: " + how)
	}
	return keys, nil
}

// current returns the key that encrypts; the zero Key if there is none.
func (k Keys) current() Key {
	if len(k) == 0 {
		return Key{}
	}
	return k[0]
}

// find returns the key with the given id, for decrypting an object. An empty id means that the object
// is not encrypted. That is an error if the user has keys, because anyone who can write to the store
// could have forged such an object.
func (k Keys) find(id string) (Key, error) {
	switch i := slices.IndexFunc(k, func(key Key) bool { return key.ID == id }); {
	case i >= 0:
		return k[i], nil
	case id == "" && len(k) == 0:
		return Key{}, nil
	case id == "":
		return Key{}, errors.New("is not encrypted, but a key was given; to trust it anyway, give no key")
	case len(k) == 0:
		return Key{}, fmt.Errorf("is encrypted with key %s, but no key was given: pass --key-file, or set encryptionSecretName", id)
	}
	var given []string
	for _, key := range k {
		given = append(given, key.ID)
	}
	return Key{}, fmt.Errorf("is encrypted with key %s, but the keys given are %s", id, strings.Join(given, ", "))
}
