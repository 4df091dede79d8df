// Package store is the place where a backup keeps its objects: a directory, or a prefix in an S3 bucket. It is the only
// package that imports the S3 client.
//
// Do not rely on this package: it may change with any release.
package store

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Store holds objects by name. Names are relative to the store's location and separated by slashes. All methods are safe for
// concurrent use.
type Store interface {
	// Put stores an object atomically and durably. Storing the same name and data again is
	// harmless, and succeeds even in a bucket that refuses to replace objects.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns an object. The error for a missing object matches fs.ErrNotExist, and a refusal fs.ErrPermission.
	Get(ctx context.Context, name string) ([]byte, error)
	// List calls visit for every object, in any order. If it returns nil, the listing was complete, except for the
	// folders and files that it reported with the size Unlistable.
	List(ctx context.Context, visit func(name string, size int64)) error
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, name string) error
	// ClockSkew returns how far the local clock was ahead of the store's at the last response, or 0 if that is unknown.
	ClockSkew() time.Duration
	// IsBucket reports whether the store is a bucket, which may have a lock or a lifecycle rule.
	IsBucket() bool
}

// Unlistable is the size that List reports for a folder or file that it cannot examine. The folder may hide objects.
const Unlistable = -1

// MaxObjectBytes limits what Get reads into memory. No object of a backup comes close.
const MaxObjectBytes = 32 << 20

// Options say how to reach a store. Only FS is used for a directory.
type Options struct {
	FS        vfs.FS
	Dial      func(ctx context.Context, network, address string) (net.Conn, error)
	LookupEnv func(name string) (string, bool)

	Endpoint       string // URL of the S3 server; if empty, AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the AWS profile's or Amazon's
	Region         string // the bucket's region; if empty, AWS_REGION, or else the server is asked
	Addressing     string // auto (or empty), path or virtual-hosted
	CAFile         string // more CA certificates to trust; if empty, ca.crt in CredentialsDir
	CredentialsDir string // has one file for each AWS_ variable, like a mounted Secret
	InstanceRole   bool   // allows asking the machine's metadata address for credentials
	SSE            string // the server-side encryption that uploads ask for: AES256, aws:kms or empty
	SSEKeyID       string // the key for aws:kms; if empty, the bucket's default
}

// Open returns the store at a location: a path, file:///PATH or s3://BUCKET/PREFIX. It does not contact the store.
func Open(location string, o Options) (Store, error) {
	scheme, rest, isURL := strings.Cut(location, "://")
	switch {
	case isURL && hasUserInfo(rest):
		return nil, errors.New("the URL contains credentials: remove them, and use --credentials-dir, or secretName in the resource")
	case isURL && scheme == "s3":
		bucket, prefix, _ := strings.Cut(rest, "/")
		return openS3(bucket, prefix, o)
	case isURL && (scheme != "file" || !strings.HasPrefix(rest, "/")), location == "":
		return nil, fmt.Errorf("location %q: expected a path, file:///PATH or s3://BUCKET/PREFIX", Redact(location))
	case o.Endpoint != "":
		return nil, errors.New("an endpoint is set, but the location is a directory: expected s3://BUCKET/PREFIX")
	case isURL:
		location = rest
	}
	return &directory{fs: shareFS{o.FS}, root: path.Clean(filepath.ToSlash(location))}, nil
}
