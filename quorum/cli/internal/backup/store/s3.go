package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// s3 uses only plain PUT, GET, DELETE and LIST, which every S3-compatible server supports.
type s3 struct {
	client *minio.Client
	bucket string
	prefix string // empty, or ends with a slash
	clock  *clockWatch
}

func openS3(bucket, prefix string, o Options) (Store, error) {
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, fmt.Errorf("bucket %q: %w", bucket, err)
	}
	if prefix = strings.Trim(path.Clean("/"+prefix), "/"); prefix != "" {
		prefix += "/" // or "orders" would also list "orders-test"
	}
	address := cmp.Or(o.Endpoint, o.env("AWS_ENDPOINT_URL_S3"), o.env("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com")
	endpoint, err := url.Parse(address)
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.Host == "" ||
		endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("the endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without a bucket or credentials")
	}
	roots, err := o.roots()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           o.Dial,
		TLSClientConfig:       &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:   10 * time.Second,
		ResponseHeaderTimeout: 30 * time.Second,
		IdleConnTimeout:       90 * time.Second,
		MaxIdleConnsPerHost:   16,
		DisableCompression:    true,
	}
	o.Region = cmp.Or(o.Region, o.env("AWS_REGION"), o.env("AWS_DEFAULT_REGION"))
	creds, err := o.credentials(&http.Client{Transport: transport, Timeout: 30 * time.Second})
	if err != nil {
		return nil, err
	}
	s := &s3{bucket: bucket, prefix: prefix, clock: &clockWatch{next: transport}}
	s.client, err = minio.New(endpoint.Host, &minio.Options{
		Creds: creds, Secure: endpoint.Scheme == "https", Region: o.Region, Transport: s.clock, MaxRetries: 4,
	})
	return s, err
}

func (o Options) env(name string) string {
	value, _ := o.LookupEnv(name)
	return value
}

// roots returns the system's CA certificates plus the user's, or nil if the user has none.
func (o Options) roots() (*x509.CertPool, error) {
	if o.CAFile == "" && o.CredentialsDir == "" {
		return nil, nil
	}
	name := cmp.Or(o.CAFile, path.Join(o.CredentialsDir, "ca.crt"))
	pem, err := vfs.ReadFile(o.FS, name)
	if errors.Is(err, fs.ErrNotExist) && o.CAFile == "" {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no certificate in PEM format", name)
	}
	return roots, nil
}

func (s *s3) Put(ctx context.Context, name string, data []byte) error {
	// Content-MD5 is the one checksum that all servers accept, and buckets with object lock require one.
	o := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true}
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(data), int64(len(data)), o)
	return explain(err)
}

func (s *s3) Get(ctx context.Context, name string) ([]byte, error) {
	body, info, _, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, explain(err)
	}
	defer body.Close()
	data := bytes.NewBuffer(make([]byte, 0, min(max(info.Size, 0), MaxObjectBytes)+bytes.MinRead))
	_, err = data.ReadFrom(io.LimitReader(body, MaxObjectBytes))
	return data.Bytes(), err
}

func (s *s3) List(ctx context.Context, visit func(name string, size int64)) error {
	for object := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix, Recursive: true}) {
		if object.Err != nil {
			return explain(object.Err)
		}
		if !strings.HasSuffix(object.Key, "/") { // some servers and consoles list folders as objects
			visit(strings.TrimPrefix(object.Key, s.prefix), object.Size)
		}
	}
	return ctx.Err() // the client ends a canceled listing without an error
}

func (s *s3) Delete(ctx context.Context, name string) error {
	err := explain(s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s *s3) ClockSkew() time.Duration { return time.Duration(s.clock.skew.Load()) }

// explain adds the server's error code to an error, because the S3 client's message omits it. A
// missing object becomes fs.ErrNotExist.
func explain(err error) error {
	switch response := minio.ToErrorResponse(err); response.Code {
	case "":
		return err
	case "NoSuchKey":
		return fs.ErrNotExist
	default:
		return fmt.Errorf("%s (HTTP %d): %w", response.Code, response.StatusCode, err)
	}
}

// clockWatch compares the Date header of each response with the local clock.
type clockWatch struct {
	next http.RoundTripper
	skew atomic.Int64
}

func (c *clockWatch) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := c.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		c.skew.Store(int64(time.Since(date)))
	}
	return response, nil
}
