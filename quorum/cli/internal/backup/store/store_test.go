package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want an error with %q that is not a missing object", err, text)
	}
}

// options have the given environment and files, and connect only to the given addresses.
func options(t testing.TB, env, files map[string]string, addresses ...string) Options {
	disk := vfs.NewMem()
	must(t, disk.MkdirAll("/secret"))
	for name, text := range files {
		must(t, vfs.WriteFile(disk, "/secret/"+name, []byte(text)))
	}
	return Options{
		FS: disk, Region: "us-east-1",
		LookupEnv: func(name string) (string, bool) { return env[name], env[name] != "" },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			for _, allowed := range addresses {
				if strings.HasSuffix(allowed, "//"+address) {
					return new(net.Dialer).DialContext(ctx, network, address)
				}
			}
			t.Errorf("tried to connect to %s", address)
			return nil, errors.New("not a server of this test")
		},
	}
}

func open(t testing.TB, location string, o Options) Store {
	t.Helper()
	s, err := Open(location, o)
	must(t, err)
	return s
}

func list(t testing.TB, s Store) map[string]int64 {
	t.Helper()
	sizes := map[string]int64{}
	must(t, s.List(t.Context(), func(name string, size int64) { sizes[name] = size }))
	return sizes
}

// testContract checks what the Store interface promises.
func testContract(t *testing.T, s Store) {
	ctx := t.Context()
	large := make([]byte, 9<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	objects := map[string][]byte{"a.w/c/base/000000": large, "a.w/c/log/000000-1-1-1": []byte("x"), "b_-+ü.w/c/log/1": []byte("y")}
	want := map[string]int64{}
	for name, data := range objects {
		must(t, s.Put(ctx, name, data))
		must(t, s.Put(ctx, name, data))
		if got, err := s.Get(ctx, name); err != nil || !bytes.Equal(got, data) {
			t.Errorf("get %s: %d bytes, %v", name, len(got), err)
		}
		want[name] = int64(len(data))
	}
	if got := list(t, s); !maps.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
	canceled, cancel := context.WithCancel(ctx)
	if err := s.List(canceled, func(string, int64) { cancel() }); err == nil {
		t.Error("a canceled listing counts as complete")
	}
	cancel()
	for name := range objects {
		must(t, s.Delete(ctx, name))
		must(t, s.Delete(ctx, name))
		if _, err := s.Get(ctx, name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("get of the deleted %s: %v", name, err)
		}
	}
	if got := list(t, s); len(got) > 0 {
		t.Errorf("listed %v after deleting everything", got)
	}
}

func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	testContract(t, open(t, dir, Options{FS: vfs.OS}))
	if left, err := vfs.OS.List(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestAMissingDirectoryIsAnErrorAndIsNotCreated(t *testing.T) {
	s := open(t, "file:///mnt/backups", Options{FS: vfs.NewMem()})
	wantError(t, s.Put(t.Context(), "a/b", nil), "/mnt/backups does not exist")
	wantError(t, s.List(t.Context(), nil), "/mnt/backups does not exist")
	_, err := s.Get(t.Context(), "a/b")
	wantError(t, err, "/mnt/backups does not exist")
}

func TestAPowerLossLeavesAnObjectCompleteOrAbsent(t *testing.T) {
	disk, rng, data := vfs.NewMem(), rand.New(rand.NewPCG(1, 2)), bytes.Repeat([]byte("x"), 20_000)
	must(t, errors.Join(disk.MkdirAll("/b"), disk.SyncDir("/")))
	afterCrash := func(survival float64) ([]byte, error) {
		return open(t, "/b", Options{FS: disk.CrashClone(rng, survival)}).Get(t.Context(), "h/c/log/0")
	}
	must(t, open(t, "/b", Options{FS: vfs.WithFaults(disk, func(c vfs.Call) error {
		if got, err := afterCrash(0.5); !bytes.Equal(got, data) && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("before %s %s: %d bytes, %v", c.Op, c.Path, len(got), err)
		}
		return nil
	})}).Put(t.Context(), "h/c/log/0", data))
	if got, err := afterCrash(0); !bytes.Equal(got, data) {
		t.Errorf("after Put returned: %d bytes, %v", len(got), err)
	}
}

func TestOpenExplainsWhatIsWrong(t *testing.T) {
	const local = "http://127.0.0.1:1" // never dialed: Open makes no request
	static := map[string]string{accessKeyID: "id", secretAccessKey: "secret"}
	for _, test := range []struct {
		location, endpoint string
		env, files         map[string]string
		want               string
	}{
		{"gs://bucket", "", nil, nil, "expected a path"},
		{"file://orders", "", nil, nil, "file:///PATH"},
		{"bucket/orders", local, nil, nil, "expected s3://"},
		{"s3:///orders", local, static, nil, "bucket"},
		{"s3://bucket", "127.0.0.1:1", static, nil, "https://HOST"},
		{"s3://bucket", local + "/bucket", static, nil, "without a bucket"},
		{"s3://bucket", local, nil, nil, "no S3 credentials"},
		{"s3://bucket", local, nil, map[string]string{"accessKey": "id"}, "no S3 credentials"},
		{"s3://bucket", local, map[string]string{accessKeyID: "id"}, nil, secretAccessKey + " is not"},
		{"s3://bucket", local, static, map[string]string{"ca.crt": "text"}, "no certificate"},
	} {
		o := options(t, test.env, test.files)
		o.Endpoint, o.CredentialsDir = test.endpoint, "/secret"
		_, err := Open(test.location, o)
		wantError(t, err, test.want)
	}
}

// SeaweedFS has no token service, and its clock is this machine's, so a mock stands in for both.
func TestWorkloadIdentityAndClockSkew(t *testing.T) {
	var signedWith atomic.Value
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodDelete:
			signedWith.Store(r.Header.Get("X-Amz-Security-Token"))
			w.Header().Set("Date", time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat))
			w.WriteHeader(http.StatusNoContent)
		case r.URL.Path == "/container":
			fmt.Fprint(w, `{"AccessKeyId":"a","SecretAccessKey":"s","Token":"of the container","Expiration":"2099-01-01T00:00:00Z"}`)
		case r.FormValue("WebIdentityToken") == "jwt" && r.FormValue("RoleArn") == "role":
			fmt.Fprint(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>a</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
<SessionToken>of the role</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration></Credentials>
</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer mock.Close()
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
	} {
		t.Setenv(name, "") // the client reads these from the process
	}
	for want, env := range map[string]map[string]string{
		"of the role":      {"AWS_WEB_IDENTITY_TOKEN_FILE": "/secret/token", "AWS_ROLE_ARN": "role", "AWS_ENDPOINT_URL_STS": mock.URL},
		"of the container": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": mock.URL + "/container"},
	} {
		o := options(t, env, map[string]string{"token": "jwt\n"}, mock.URL)
		o.Endpoint, o.CredentialsDir = mock.URL, "/secret"
		s := open(t, "s3://bucket", o)
		must(t, s.Delete(t.Context(), "object"))
		if signedWith.Load() != want || s.ClockSkew().Round(time.Hour) != time.Hour {
			t.Errorf("signed with the token %q, want %q; clock skew %v", signedWith.Load(), want, s.ClockSkew())
		}
	}
}
