package access

import (
	"encoding/json"
	"fmt"
)

// Users of a namespace can edit its Secrets, and the operator copies parts of them for each member or user. These limits keep
// one quorum from exhausting the memory of an operator that serves many.
const (
	// serverKeyBytesMax limits each key of serverCertificateSecretName.
	serverKeyBytesMax = 64 << 10
	// recordBytesMax limits the record without its server certificate. 64 users with the longest passwords need about 145 KiB.
	recordBytesMax = 192 << 10
	// recordedSecretsMax limits the Secrets that the record lists, each of which the operator reads. A quorum has about 200 at most.
	recordedSecretsMax = 512
	// passwordBytesMax limits what is kept of a passwordSecretName. It exceeds the longest valid password.
	passwordBytesMax = 1 << 10
	// derivedBytesMax limits the data of a member's or user's Secret. It exceeds what Next writes.
	derivedBytesMax = 680 << 10
	// SecretsBytesMax limits all that is kept of one quorum's Secrets, including their metadata.
	SecretsBytesMax = 32 << 20
)

// NeededData returns the part of a Secret's data that the operator must keep in memory. own says whether the Secret belongs to
// the quorum. An oversized Secret of a member or user counts as empty, so Next rewrites it.
func (f Facts) NeededData(name string, own bool, data map[string][]byte) map[string][]byte {
	size := 0
	for key, value := range data {
		size += len(key) + len(value)
	}
	isServer := f.Spec.ServerCertificateSecretName != nil && *f.Spec.ServerCertificateSecretName == name
	if isServer || own && (name == AuthoritySecret(f.Quorum) || size <= derivedBytesMax) {
		return data
	}
	needed := map[string][]byte{}
	if password := data[PasswordKey]; len(password) > 0 && len(password) <= passwordBytesMax {
		needed[PasswordKey] = password
	}
	return needed
}

// enforceLimits returns an error if the record is too large. It drops the oversized parts of a server certificate, which an
// operator without these limits may have accepted.
func (r *Record) enforceLimits() error {
	if r.Server != nil && len(r.Server.CA) > serverKeyBytesMax {
		r.Server.CA = ""
	}
	if r.Server != nil && len(r.Server.PEM) > 2*serverKeyBytesMax { // it holds both the key and the chain
		r.Server = nil
	}
	rest := *r
	rest.Server = nil
	text, err := json.Marshal(rest)
	if err == nil && (len(text) > recordBytesMax || len(r.Secrets) > recordedSecretsMax) {
		return fmt.Errorf("it has %d KiB and lists %d Secrets, and the limits are %d KiB and %d",
			len(text)>>10, len(r.Secrets), recordBytesMax>>10, recordedSecretsMax)
	}
	return err
}
