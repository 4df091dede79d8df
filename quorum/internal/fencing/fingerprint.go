package fencing

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Cluster ids get copied, and an address may lead to the wrong quorum. Offsets and epochs look alike
// in all quorums, so a follower would append another quorum's log to its own. Each Fetch therefore
// carries a fingerprint: the end offset and checksum of a committed batch.
//
// Static voters would also vote for the other quorum's candidates. So both ends of a new connection
// send a fingerprint too. The end that has committed more compares the other's with its own log. If
// they differ, it closes the connection before any request is sent.

// fingerprintInterval is how often a member takes its fingerprint from a newer batch. An old
// fingerprint works until the leader has deleted that batch.
const fingerprintInterval = 10 * time.Second

// Log is the local log.
type Log interface {
	Start() int64
	End() int64
	Committed() int64
	Read(buf []byte, offset int64, maxBytes int, upTo int64) ([]byte, error)
}

// Fingerprint returns the fingerprint to send with a Fetch: that of a recently committed batch.
func (g *Guard) Fingerprint(now raft.Instant) wire.Fingerprint {
	if now >= g.nextFingerprint || g.fingerprint.Next == 0 {
		g.nextFingerprint = now.Add(fingerprintInterval)
		if f := LastCommitted(g.log); f.Next > 0 {
			g.fingerprint = f
		}
	}
	return g.fingerprint
}

// LastCommitted returns the fingerprint of the last committed batch, or zero.
func LastCommitted(log Log) wire.Fingerprint {
	f, _ := fingerprintAt(log, log.Committed())
	return f
}

// IsForeign reports whether the other end of a new connection has committed a different batch than
// this member at some offset. A clone of this member is admitted, so that it can learn that it is a
// clone.
func IsForeign(log Log, self, peer *wire.Introduction) bool {
	return peer.ClusterID == self.ClusterID && peer.Key != self.Key && contradicts(log, false, peer.Fingerprint)
}

// contradicts reports whether the log has a different batch where a peer has a committed one. Offsets that the log lacks prove
// nothing, and neither do a follower's uncommitted records, which its leader may still truncate.
func contradicts(log Log, leads bool, f wire.Fingerprint) bool {
	if f.Next > log.End() || !leads && f.Next > log.Committed() {
		return false
	}
	own, known := fingerprintAt(log, f.Next)
	return known && own != f
}

// fingerprintAt returns the fingerprint of the batch that ends just before next, or zero if no batch ends there. known is false
// if the log cannot tell.
func fingerprintAt(log Log, next int64) (f wire.Fingerprint, known bool) {
	if next <= log.Start() {
		return f, false
	}
	raw, err := log.Read(nil, next-1, 1, next)
	if err != nil {
		return f, false // the log reports read errors to its owner by itself
	}
	for b, err := range record.All(raw) {
		if err == nil {
			f = wire.Fingerprint{Next: next, CRC: b.CRC}
		}
		break
	}
	return f, true
}
