package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// format is the version of the object format. An object is one line of JSON (the header), a body, and
// the SHA-256 of both. The body is compressed with zstd. If there is a key, the body is then
// encrypted, with the header as additional authenticated data. Readers ignore unknown header fields
// and refuse an unknown format.
const format = 1

const (
	// pieceBytes is the target size of an object's body before compression. A single batch may exceed it.
	pieceBytes   = 4 << 20
	maxBodyBytes = record.MaxSize
	// maxHeaderBytes limits a header. It is enough for the manifest of a base of about 90 GiB.
	maxHeaderBytes = 2 << 20
	// A header has at most one comma for every minBytesPerComma bytes, apart from those in its names. That bounds the
	// memory of a decoded header to a few times its size. The densest part of a real one is a list of marks.
	minBytesPerComma = 10
	freeCommas       = 8 * MaxNameBytes
	// MaxNameBytes limits each name in a manifest.
	MaxNameBytes = 1024

	// requestTimeout limits one attempt to put, get or delete an object.
	requestTimeout   = time.Minute
	getAttempts      = 3
	parallelRequests = 16
)

type header struct {
	Format int    `json:"format"`
	Name   string `json:"name"` // the object's own name, so that a renamed or copied object is detected
	Key    string `json:"key,omitempty"`
	// Marks is set in log objects. If there is no new mark, the previous one is repeated.
	Marks    []mark    `json:"marks,omitempty"`
	Final    bool      `json:"final,omitempty"` // the writer ended the chain with this object
	Manifest *manifest `json:"manifest,omitempty"`
}

// mark says that the leader's high watermark was Offset at Time, in Unix milliseconds.
type mark struct {
	Time   int64 `json:"time"`
	Offset int64 `json:"offset"`
}

type manifest struct {
	Owner          string     `json:"owner,omitempty"` // on Kubernetes, NAMESPACE/NAME of the resource
	Origin         string     `json:"origin"`          // the cluster id of the original quorum, which restores inherit
	Topic          string     `json:"topic"`
	SnapshotOffset int64      `json:"snapshotOffset,omitempty"`
	SnapshotEpoch  raft.Epoch `json:"snapshotEpoch,omitempty"`
	// SnapshotPieces is how many of Pieces, from the first on, hold the snapshot. The rest hold log
	// batches.
	SnapshotPieces int     `json:"snapshotPieces,omitempty"`
	Pieces         []piece `json:"pieces"`
	// LastCRC is the CRC of the last log batch in the base, or 0 if the base has no log batches.
	LastCRC uint32 `json:"lastCRC,omitempty"`
}

func (m *manifest) valid() bool {
	return m.Origin != "" && max(len(m.Owner), len(m.Origin), len(m.Topic)) <= MaxNameBytes &&
		m.SnapshotOffset >= 0 && m.SnapshotEpoch >= 0 && m.SnapshotPieces >= 0 && m.SnapshotPieces <= len(m.Pieces) &&
		(m.SnapshotPieces > 0) == (m.SnapshotOffset > 0)
}

// piece describes one of the objects that make up a chain's base.
type piece struct {
	Size int64  `json:"size"`
	Sum  string `json:"sum"`
}

// DamageError reports an object that is missing, or whose content cannot be used.
type DamageError struct {
	Object, Problem string
	WrongKey        bool // the object may be intact, but the given keys do not fit it
}

// isMissing is the Problem of an object that does not exist.
const isMissing = "is missing"

func (e *DamageError) Error() string { return e.Object + " " + e.Problem }

func damaged(name, problem string, args ...any) error {
	return &DamageError{Object: name, Problem: fmt.Sprintf(problem, args...)}
}

// StoreError reports a failed request to the store. It says nothing about the backup's content.
type StoreError struct {
	Operation string // put, get, list or delete
	Object    string // set for get
	Err       error
}

func (e *StoreError) Error() string { return e.Operation + ": " + e.Err.Error() }
func (e *StoreError) Unwrap() error { return e.Err }

// encoder turns bodies into objects. It reuses its buffers, so an object is valid only until the next call.
type encoder struct {
	key                Key
	zstd               *zstd.Encoder
	compressed, object []byte
}

func newEncoder(key Key) *encoder {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
	if err != nil {
		panic(err) // the options are constant
	}
	return &encoder{key: key, zstd: z}
}

func (e *encoder) encode(h header, body []byte) []byte {
	h.Format, h.Key = format, e.key.ID
	line, err := json.Marshal(h)
	if err != nil {
		panic(err) // a header has only strings and numbers
	}
	e.object = append(append(e.object[:0], line...), '\n')
	if e.key.aead == nil {
		e.object = e.zstd.EncodeAll(body, e.object)
	} else {
		e.compressed = e.zstd.EncodeAll(body, e.compressed[:0])
		e.object = e.key.aead.Seal(e.object, nil, e.compressed, line) //nolint:gosec // this AEAD generates a random nonce itself
	}
	sum := sha256.Sum256(e.object)
	e.object = append(e.object, sum[:]...)
	return e.object
}

// sumOf returns the checksum that an encoded object ends with.
func sumOf(encoded []byte) string { return hex.EncodeToString(encoded[len(encoded)-sha256.Size:]) }

// object is a fetched object whose checksum, format and name are correct.
type object struct {
	header
	sum        string
	line, body []byte
}

// fetch gets and checks an object. It needs no key. The error is a *DamageError or a *StoreError.
func fetch(ctx context.Context, s store.Store, name string) (*object, error) {
	for attempt := 1; ; attempt++ {
		o, err := fetchOnce(ctx, s, name)
		if !isStoreError(err) || errors.Is(err, fs.ErrPermission) || attempt == getAttempts || !sleep.For(ctx, time.Second) {
			return o, err
		}
	}
}

func fetchOnce(ctx context.Context, s store.Store, name string) (*object, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	data, err := s.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, damaged(name, isMissing)
	} else if err != nil {
		return nil, &StoreError{Operation: "get", Object: name, Err: fmt.Errorf("%s: %w", name, err)}
	}
	return parseObject(name, data)
}

func parseObject(name string, data []byte) (*object, error) {
	content := data[:max(0, len(data)-sha256.Size)]
	o := &object{}
	o.line, o.body, _ = bytes.Cut(content, []byte("\n"))
	if len(o.line) > maxHeaderBytes {
		return nil, damaged(name, "has no header of at most %d bytes", maxHeaderBytes)
	}
	// An empty list entry takes three bytes of text, and many more once it is decoded.
	if entries := bytes.Count(o.line, []byte(",")); entries > freeCommas+len(o.line)/minBytesPerComma {
		return nil, damaged(name, "has no valid header: its %d bytes hold too many entries", len(o.line))
	}
	err := json.Unmarshal(o.line, &o.header)
	switch sum := sha256.Sum256(content); {
	// Check this before the checksum, which a later format may compute differently.
	case err == nil && o.Format > format:
		return nil, damaged(name, "has format %d, and this release reads format %d: use a newer one", o.Format, format)
	case !bytes.Equal(sum[:], data[len(content):]):
		return nil, damaged(name, "is damaged or truncated: its checksum is wrong")
	case err != nil || o.Format != format || len(o.Key) > MaxNameBytes || o.Manifest != nil && !o.Manifest.valid():
		return nil, damaged(name, "has no valid header")
	case o.Name != name:
		return nil, damaged(name, "is misplaced: it was written as %.200q", o.Name)
	}
	o.sum = sumOf(data)
	return o, nil
}

// decrypt authenticates the header and decrypts the body in place.
func (o *object) decrypt(keys Keys) error {
	key, err := keys.find(o.Key)
	if err != nil {
		return &DamageError{Object: o.Name, Problem: err.Error(), WrongKey: true}
	}
	if key.aead != nil {
		if o.body, err = key.aead.Open(o.body[:0], nil, o.body, o.line); err != nil {
			return damaged(o.Name, "was modified: it does not decrypt with key %s", key.ID)
		}
	}
	return nil
}

// decoder decompresses the bodies of decrypted objects. A body is valid only until the next call.
type decoder struct {
	zstd *zstd.Decoder
	body []byte
}

func newDecoder() *decoder {
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBodyBytes))
	if err != nil {
		panic(err) // the options are constant
	}
	return &decoder{zstd: z}
}

func (d *decoder) decode(o *object) (body []byte, err error) {
	if d.body, err = d.zstd.DecodeAll(o.body, d.body[:0]); err != nil {
		return nil, damaged(o.Name, "cannot be decompressed: %v", err)
	}
	return d.body, nil
}
