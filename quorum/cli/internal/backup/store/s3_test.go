package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	testKeyID = "AKIAONLYFORTESTS"
	testToken = "session/token+only=for=tests"
	oneObject = `<ListBucketResult><Name>backups</Name><Contents><Key>orders/a</Key><Size>1</Size></Contents></ListBucketResult>`
)

// pipes is a listener whose connections stay in memory, whatever address is dialed.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, open := <-p; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (pipes) Close() error   { return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

// withMock runs a test in virtual time. Every connection of the options leads to the handler.
func withMock(t *testing.T, handler http.HandlerFunc, test func(t *testing.T, o Options)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		listener, server := make(pipes), &http.Server{Handler: handler}
		var serving sync.WaitGroup
		serving.Go(func() { _ = server.Serve(listener) })
		o := options(t, map[string]string{accessKeyID: testKeyID, secretAccessKey: "secret", sessionTokenName: testToken}, nil)
		o.Endpoint = "http://s3.test"
		o.Dial = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			listener <- far
			return near, nil
		}
		defer func() {
			close(listener)
			serving.Wait()
			_ = server.Close()
		}()
		test(t, o)
	})
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

func setEnv(o *Options, name, value string) {
	before := o.LookupEnv
	o.LookupEnv = func(asked string) (string, bool) {
		if asked == name {
			return value, value != ""
		}
		return before(asked)
	}
}

func TestOnlyAListingOfTheBucketIsEmpty(t *testing.T) {
	for page, empty := range map[string]bool{
		`<?xml version="1.0"?><ListBucketResult xmlns="x"><Name>backups</Name></ListBucketResult>`: true,
		`<ListBucketResult><Name>other</Name></ListBucketResult>`:                                  false,
		`<ListAllMyBucketsResult><Name>backups</Name></ListAllMyBucketsResult>`:                    false,
		`<html><body><h1>It works!</h1></body></html>`:                                             false,
		`{"status":"ok"}`: false,
		``:                false,
	} {
		withMock(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, page) }, func(t *testing.T, o Options) {
			if err := open(t, "s3://backups/orders", o).List(t.Context(), nil); empty {
				must(t, err)
			} else {
				wantError(t, err, "check that the endpoint is the S3 API")
			}
		})
	}
}

func TestAStalledListingIsRetriedAndThenFails(t *testing.T) {
	var stalls atomic.Int32
	withMock(t, func(w http.ResponseWriter, r *http.Request) {
		if stalls.Add(-1) < 0 {
			fmt.Fprint(w, oneObject)
			return
		}
		fmt.Fprint(w, oneObject[:40])
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}, func(t *testing.T, o Options) {
		s := open(t, "s3://backups/orders", o)
		stalls.Store(1)
		if got := list(t, s); len(got) != 1 {
			t.Errorf("listed %v", got)
		}
		stalls.Store(100)
		began := time.Now()
		wantError(t, s.List(t.Context(), nil), "deadline exceeded")
		if took := time.Since(began); took > 5*pageTimeout {
			t.Errorf("gave up after %v", took)
		}
	})
}

func TestAServerWithOnlyTheFirstListingAPI(t *testing.T) {
	withMock(t, func(w http.ResponseWriter, r *http.Request) {
		key, more := "orders/a", true
		if r.URL.Query().Get("marker") == key {
			key, more = "orders/b", false
		}
		fmt.Fprintf(w, `<ListBucketResult><IsTruncated>%v</IsTruncated><Contents><Key>%s</Key></Contents></ListBucketResult>`, more, key)
	}, func(t *testing.T, o Options) {
		if got := list(t, open(t, "s3://backups/orders", o)); !maps.Equal(got, map[string]int64{"a": 0, "b": 0}) {
			t.Errorf("listed %v", got)
		}
	})
}

func TestABucketInAnotherRegionIsFound(t *testing.T) {
	withMock(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "backups.s3.eu-west-1.amazonaws.com" || !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			refuse(w, http.StatusMovedPermanently, "PermanentRedirect", "Use another endpoint.")
			return
		}
		fmt.Fprint(w, oneObject)
	}, func(t *testing.T, o Options) {
		o.Endpoint, o.Region = "http://s3.amazonaws.com", "" // only a name: the connections end at the mock
		setEnv(&o, "AWS_REGION", "us-west-2")
		list(t, open(t, "s3://backups/orders", o))
		o.Region = "eu-west-1"
		if got := o.stsEndpoint(); got != "https://sts.us-west-2.amazonaws.com" {
			t.Errorf("the token service is %s, want that of the cluster's region", got)
		}
	})
}

func TestTheAdviceForVirtualHostedAddressingWorks(t *testing.T) {
	withMock(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "backups.s3.test" {
			refuse(w, http.StatusForbidden, "PathStyleDomainForbidden", "Name the bucket in the host.")
			return
		}
		fmt.Fprint(w, oneObject)
	}, func(t *testing.T, o Options) {
		wantError(t, open(t, "s3://backups/orders", o).List(t.Context(), nil), "--addressing=virtual-hosted")
		o.Addressing = "virtual-hosted"
		list(t, open(t, "s3://backups/orders", o))
	})
}

func TestUploadsAskForServerSideEncryption(t *testing.T) {
	var asked atomic.Value
	withMock(t, func(_ http.ResponseWriter, r *http.Request) {
		asked.Store(r.Header.Get("X-Amz-Server-Side-Encryption") + " " + r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"))
	}, func(t *testing.T, o Options) {
		for _, want := range []string{" ", "AES256 ", "aws:kms ", "aws:kms alias/backups"} {
			o.SSE, o.SSEKeyID, _ = strings.Cut(want, " ")
			must(t, open(t, "s3://backups", o).Put(t.Context(), "a", []byte("x")))
			if asked.Load() != want {
				t.Errorf("asked for %q, want %q", asked.Load(), want)
			}
		}
	})
}

func TestErrorsNameTheCauseButNoCredential(t *testing.T) {
	for want, respond := range map[string]func(w http.ResponseWriter, headers string){
		"HTTP 400 Bad Request": func(w http.ResponseWriter, headers string) { http.Error(w, headers, http.StatusBadRequest) },
		"InvalidAccessKeyId (HTTP 403)": func(w http.ResponseWriter, headers string) {
			refuse(w, http.StatusForbidden, "InvalidAccessKeyId", headers)
		},
		"the endpoint probably includes the bucket": func(w http.ResponseWriter, _ string) {
			refuse(w, http.StatusNotFound, "NoSuchKey", "No such key.")
		},
	} {
		var signed atomic.Value
		withMock(t, func(w http.ResponseWriter, r *http.Request) {
			_, sum, _ := strings.Cut(r.Header.Get("Authorization"), "Signature=")
			signed.Store(sum)
			respond(w, fmt.Sprint(r.Header))
		}, func(t *testing.T, o Options) {
			err := open(t, "s3://backups/orders", o).List(t.Context(), nil)
			wantError(t, err, want)
			for _, secret := range []string{testKeyID, testToken, signed.Load().(string)} {
				if strings.Contains(fmt.Sprint(err), secret) {
					t.Errorf("the error contains %s: %v", secret, err)
				}
			}
		})
	}
}

func TestAnErrorOfTheCredentialsNamesTheirSource(t *testing.T) {
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
	} {
		t.Setenv(name, "") // the client reads these from the process
	}

	for source, env := range map[string]map[string]string{
		"the EKS Pod Identity agent": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1/credentials"},
		"the AWS token service":      {"AWS_WEB_IDENTITY_TOKEN_FILE": "/secret/token", "AWS_ENDPOINT_URL_STS": "http://sts.test"},
	} {
		withMock(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) }, func(t *testing.T, mock Options) {
			o := options(t, env, map[string]string{"token": "jwt"})
			o.Endpoint, o.Dial = mock.Endpoint, mock.Dial
			s := open(t, "s3://backups/orders", o)
			wantError(t, s.List(t.Context(), nil), "get credentials from "+source)
			wantError(t, s.Put(t.Context(), "a", nil), "get credentials from "+source)
		})
	}
}

func TestARefusedUploadOfAnUnreadableObjectFails(t *testing.T) {
	withMock(t, func(w http.ResponseWriter, r *http.Request) {
		refuse(w, http.StatusForbidden, "AccessDenied", "No "+r.Method)
	}, func(t *testing.T, o Options) {
		wantError(t, open(t, "s3://backups", o).Put(t.Context(), "a", nil), "No PUT")
	})
}

func TestCredentialsInAURLAreNotRepeated(t *testing.T) {
	for _, location := range []string{
		"s3://id:hunter2@bucket/orders", "s3://id:a/hunter2@bucket", "s3://hunter2@bucket", "https://id:hunter2@host/bucket",
		"s3://bucket?secret=hunter2", "https://host/bucket?X-Amz-Signature=hunter2",
	} {
		_, err := Open(location, options(t, nil, nil))
		if text := fmt.Sprint(Redact(location), err); err == nil || strings.Contains(text, "hunter2") {
			t.Errorf("%s: %s", location, text)
		}
	}
	if plain := "s3://bucket/team@example.com"; Redact(plain) != plain {
		t.Errorf("%s became %s", plain, Redact(plain))
	}
}

func TestCredentialsAsPeopleWriteThem(t *testing.T) {
	var signedBy atomic.Value
	withMock(t, func(w http.ResponseWriter, r *http.Request) {
		signedBy.Store(accessKeyInHeader.FindStringSubmatch(r.Header.Get("Authorization"))[1])
		fmt.Fprint(w, oneObject)
	}, func(t *testing.T, mock Options) {
		check := func(env, files map[string]string) {
			o := options(t, env, files)
			o.Endpoint, o.Dial, o.CredentialsDir = mock.Endpoint, mock.Dial, "/secret"
			list(t, open(t, "s3://backups/orders", o))
			if signedBy.Load() != "id" {
				t.Errorf("%q %q: signed by %q", env, files, signedBy.Load())
			}
		}
		for _, id := range []string{"id\r\n", `"id"`, "'id'\n", "\ufeffid"} {
			check(map[string]string{accessKeyID: id, secretAccessKey: "s"}, nil)
			check(nil, map[string]string{accessKeyID: id, secretAccessKey: "s"})
		}
		check(nil, map[string]string{accessKeyID: "\xff\xfei\x00d\x00\r\x00\n\x00", secretAccessKey: "s"})

		file := filepath.Join(t.TempDir(), "credentials")
		must(t, os.WriteFile(file, []byte("[ops]\naws_access_key_id = id\naws_secret_access_key = s\n[role]\nrole_arn = r\n"), 0o600))
		check(map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_PROFILE": "ops"}, nil)
		for _, profile := range []string{"role", ""} {
			o := options(t, map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_PROFILE": profile}, nil)
			o.Endpoint = mock.Endpoint
			_, err := Open("s3://backups", o)
			wantError(t, err, fmt.Sprintf("AWS profile %q", cmp.Or(profile, "default")))
		}
	})
}

func TestAShareThatCannotSyncDirectories(t *testing.T) {
	disk := vfs.NewMem()
	must(t, disk.MkdirAll("/b"))
	for failure, works := range map[error]bool{syscall.EINVAL: true, syscall.EIO: false} {
		s := open(t, "/b", Options{FS: vfs.WithFaults(disk, func(c vfs.Call) error {
			if c.Op == vfs.OpSyncDir {
				return &fs.PathError{Op: "sync", Path: c.Path, Err: failure}
			}
			return nil
		})})
		if err := s.Put(t.Context(), "h/c/log/0", nil); (err == nil) != works {
			t.Errorf("with %v: %v", failure, err)
		}
	}
}

func TestNamesOutsideTheDirectoryAreRejected(t *testing.T) {
	s := &directory{fs: vfs.OS, root: t.TempDir()}
	for _, name := range []string{"/a/b", "../a", "a/../../b", ""} {
		wantError(t, s.Put(t.Context(), name, nil), "not a relative path")
		wantError(t, s.Delete(t.Context(), name), "not a relative path")
	}
}

func TestALoopOfLinksEndsTheWalk(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Symlink(".", dir+"/a"), os.Symlink(".", dir+"/b"), os.Symlink("self", dir+"/self")); err != nil {
		need.Missing(t, "this file system has no symbolic links: %v", err)
	}
	if got := list(t, open(t, dir, Options{FS: vfs.OS})); got["self"] != Unlistable {
		t.Errorf("listed %v", got)
	}
}
