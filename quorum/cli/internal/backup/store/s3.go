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
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// s3 uses only plain PUT, GET, DELETE and LIST, which every S3-compatible server supports.
type s3 struct {
	bucket    string
	prefix    string // empty, or ends with a slash
	host      string
	dualStack bool
	sse       encrypt.ServerSide // may be nil
	options   minio.Options
	transport *transport
	current   atomic.Pointer[regional]
}

// regional is a client, and the region for which it signs requests. If that is empty, the client asks the server.
type regional struct {
	client *minio.Client
	region string
}

var addressings = map[string]minio.BucketLookupType{
	"": minio.BucketLookupAuto, "auto": minio.BucketLookupAuto, "path": minio.BucketLookupPath, "virtual-hosted": minio.BucketLookupDNS,
}

func openS3(bucket, prefix string, o Options) (Store, error) {
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, fmt.Errorf("the bucket in s3://BUCKET/PREFIX: %w", err)
	}
	lookup, known := addressings[o.Addressing]
	if !known {
		return nil, fmt.Errorf("addressing %q: expected auto, path or virtual-hosted", o.Addressing)
	}
	sse, err := o.serverSideEncryption()
	if err != nil {
		return nil, err
	}
	prefix = strings.Trim(path.Clean("/"+prefix), "/")
	if prefix != "" {
		prefix += "/" // or "orders" would also list "orders-test"
	}
	roots, err := o.roots()
	if err != nil {
		return nil, err
	}
	network := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           o.Dial,
		TLSClientConfig:       &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:   10 * time.Second,
		ResponseHeaderTimeout: 30 * time.Second,
		IdleConnTimeout:       90 * time.Second,
		MaxIdleConnsPerHost:   16,
		DisableCompression:    true,
	}
	t := &transport{next: network, bucket: bucket, secrets: &secrets{}}
	creds, err := o.credentials(&http.Client{Transport: network, Timeout: 30 * time.Second}, t.secrets)
	if err != nil {
		return nil, err
	}
	endpoint, err := o.endpoint(creds)
	if err != nil {
		return nil, err
	}
	s := &s3{
		bucket: bucket, prefix: prefix, host: endpoint.Host, sse: sse, transport: t,
		dualStack: strings.Contains(endpoint.Host, ".dualstack.") || strings.EqualFold(o.env("AWS_USE_DUALSTACK_ENDPOINT"), "true"),
		options:   minio.Options{Creds: creds.Credentials, Secure: endpoint.Scheme == "https", Transport: t, BucketLookup: lookup, MaxRetries: 4},
	}
	return s, s.useRegion(cmp.Or(o.Region, o.env("AWS_REGION"), o.env("AWS_DEFAULT_REGION")))
}

// endpoint returns the server's URL. Keys that belong to one server are never sent to another.
func (o Options) endpoint(keys login) (*url.URL, error) {
	endpoint, err := parseEndpoint(cmp.Or(o.Endpoint, o.env("AWS_ENDPOINT_URL_S3"), o.env("AWS_ENDPOINT_URL"), keys.endpoint, "https://s3.amazonaws.com"))
	if keys.endpoint == "" {
		return endpoint, err
	}
	own, ownErr := parseEndpoint(keys.endpoint)
	switch {
	case ownErr != nil:
		return nil, fmt.Errorf("endpoint_url of AWS profile %q: %w", keys.profile, ownErr)
	case err != nil:
		return nil, err
	case own.Scheme != endpoint.Scheme || !strings.EqualFold(own.Host, endpoint.Host):
		return nil, fmt.Errorf("the keys of AWS profile %q are for %s, but the endpoint is %s: remove --endpoint, AWS_ENDPOINT_URL and "+
			"AWS_ENDPOINT_URL_S3, or set AWS_PROFILE to another profile", keys.profile, own, endpoint)
	}
	return endpoint, nil
}

func parseEndpoint(address string) (*url.URL, error) {
	endpoint, err := url.Parse(address)
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.Host == "" ||
		endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("the endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without a bucket or credentials")
	}
	return endpoint, nil
}

func (o Options) serverSideEncryption() (encrypt.ServerSide, error) {
	switch {
	case o.SSE == "aws:kms", o.SSE == "" && o.SSEKeyID != "":
		return encrypt.NewSSEKMS(o.SSEKeyID, nil)
	case o.SSE == "AES256" && o.SSEKeyID == "":
		return encrypt.NewSSE(), nil
	case o.SSE == "":
		return nil, nil
	}
	return nil, fmt.Errorf("server-side encryption %q: expected AES256 without a key id, or aws:kms", o.SSE)
}

func (o Options) env(name string) string {
	value, _ := o.LookupEnv(name)
	return unquote(value)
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

// do makes a request. If the server responds that the bucket is in another region, do changes to that region and tries again.
// AWS_REGION is often wrong for a bucket, because EKS sets it to the cluster's region.
func (s *s3) do(request func(*minio.Client) error) error {
	used := s.current.Load()
	err := request(used.client)
	region := minio.ToErrorResponse(err).Region
	if region == "" || region == used.region {
		return err
	}
	if err := s.useRegion(region); err != nil {
		return err
	}
	return request(s.current.Load().client)
}

func (s *s3) useRegion(region string) error {
	options := s.options
	options.Region = region
	client, err := minio.New(s.host, &options)
	if err != nil {
		return err
	}
	// By default the client rewrites Amazon's names to dual-stack ones, which VPC endpoints and allow-lists often lack.
	client.SetS3EnableDualstack(s.dualStack)
	s.current.Store(&regional{client, region})
	return nil
}

func (s *s3) Put(ctx context.Context, name string, data []byte) error {
	// Content-MD5 is the one checksum that all servers accept, and buckets with object lock require one.
	o := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true, ServerSideEncryption: s.sse}
	err := s.do(func(c *minio.Client) error {
		_, err := c.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(data), int64(len(data)), o)
		return err
	})
	if hasErrorStatus := minio.ToErrorResponse(err).StatusCode != 0; !hasErrorStatus {
		return s.explain(err)
	}

	// An earlier upload may have arrived although its response was lost, and a locked bucket refuses
	// to replace that object. Providers use different error codes for that.
	switch stored, getErr := s.Get(ctx, name); {
	case getErr != nil:
		return s.explain(err)
	case !bytes.Equal(stored, data):
		return fmt.Errorf("%w; %s exists with other content: restart the backup, which starts a new chain", s.explain(err), name)
	}
	return nil
}

func (s *s3) Get(ctx context.Context, name string) ([]byte, error) {
	var data bytes.Buffer
	err := s.do(func(c *minio.Client) error {
		body, info, _, err := minio.Core{Client: c}.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer body.Close()
		data.Grow(int(min(max(info.Size, 0), MaxObjectBytes)) + bytes.MinRead)
		_, err = data.ReadFrom(io.LimitReader(body, MaxObjectBytes))
		return err
	})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil, fs.ErrNotExist
	}
	return data.Bytes(), s.explain(err)
}

func (s *s3) List(ctx context.Context, visit func(name string, size int64)) error {
	o, last := minio.ListObjectsOptions{Prefix: s.prefix, Recursive: true}, ""
	list := func(c *minio.Client) error {
		o.StartAfter = last // a second call continues the first
		for object := range c.ListObjectsIter(ctx, s.bucket, o) {
			if object.Err != nil {
				return object.Err
			}
			last = object.Key
			if !strings.HasSuffix(object.Key, "/") { // some servers and consoles list folders as objects
				visit(strings.TrimPrefix(object.Key, s.prefix), max(object.Size, 0))
			}
		}
		return ctx.Err() // the client ends a canceled listing without an error
	}
	err := s.do(list)
	if minio.ToErrorResponse(err).Code == minio.NotImplemented { // the server has only the first version of ListObjects
		o.UseV1 = true
		err = s.do(list)
	}
	return s.explain(err)
}

func (s *s3) Delete(ctx context.Context, name string) error {
	err := s.do(func(c *minio.Client) error {
		return c.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return s.explain(err)
}

func (s *s3) ClockSkew() time.Duration { return time.Duration(s.transport.skew.Load()) }

func (*s3) IsBucket() bool { return true }
