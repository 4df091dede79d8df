// Package testweed starts SeaweedFS, a real S3 server, for a test. The server listens only on loopback and sends no telemetry.
//
// Others may not rely on this package: it may change with any release.
package testweed

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/testport"
)

// The bucket and the users that the server has.
const (
	Bucket       = "backups"
	AccessKey    = "writer"
	ReadOnlyKey  = "reader"
	SecretKey    = "only-for-tests" // the secret key of both users
	startTimeout = 2 * time.Minute
)

// Server is a running SeaweedFS.
type Server struct {
	HTTP, HTTPS string // the URLs of the S3 API, without and with TLS
	CA          string // the self-signed certificate of the HTTPS endpoint, in PEM
}

// Start installs SeaweedFS if necessary, and runs it until the test ends. Outside CI, the test is skipped if it cannot be installed.
func Start(t testing.TB) Server {
	t.Helper()
	dir, err := os.MkdirTemp("", "weed") //nolint:usetesting // the path must be short, because it holds Unix sockets
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	certificate, key := loopbackCertificate(t)
	identities := fmt.Sprintf(`{"identities": [
		{"name": "%[1]s", "credentials": [{"accessKey": "%[1]s", "secretKey": "%[3]s"}], "actions": ["Admin", "Read", "Write", "List"]},
		{"name": "%[2]s", "credentials": [{"accessKey": "%[2]s", "secretKey": "%[3]s"}], "actions": ["Read", "List"]}]}`,
		AccessKey, ReadOnlyKey, SecretKey)
	for name, text := range map[string]string{"s3.json": identities, "s3.crt": certificate, "s3.key": key} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=1024",
		"-volume.max=64", "-volume.preStopSeconds=0", "-filer.localSocket=" + dir + "/filer.sock", "-s3.localSocket=" + dir + "/s3.sock",
		"-s3", "-s3.port.iceberg=0", "-s3.iam=false", "-s3.config=s3.json", "-s3.cert.file=s3.crt", "-s3.key.file=s3.key",
	}
	addresses := map[string]string{}
	for flag := range strings.FieldsSeq("master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc " +
		"s3.port s3.port.grpc s3.port.https") {
		l, err := testport.Listen(t.Context(), "tcp", "127.0.0.1:0")
		check(t, err)
		addresses[flag] = l.Addr().String()
		_, port, _ := net.SplitHostPort(addresses[flag])
		args = append(args, "-"+flag+"="+port)
		check(t, l.Close())
	}
	var log bytes.Buffer
	weed := exec.CommandContext(t.Context(), program(t), args...) //nolint:gosec // our own installation
	weed.Dir = dir
	weed.Env = []string{"HOME=" + dir}
	weed.Stdout = &log
	weed.Stderr = &log
	check(t, weed.Start())
	t.Cleanup(func() {
		_ = weed.Wait()
		if t.Failed() { // Wait returns because t.Context() is canceled, which kills the server
			t.Logf("the end of SeaweedFS's log:\n%s", log.Bytes()[max(0, log.Len()-3000):])
		}
	})
	createBucket(t, addresses["s3.port"])
	return Server{HTTP: "http://" + addresses["s3.port"], HTTPS: "https://" + addresses["s3.port.https"], CA: certificate}
}

func program(t testing.TB) string {
	need.Uncached()
	module, err := exec.CommandContext(t.Context(), "go", "env", "GOMOD").Output()
	check(t, err)
	root := filepath.Dir(string(module))
	var why bytes.Buffer
	find := exec.CommandContext(t.Context(), filepath.Join(root, "hack/tools/program"), "weed") //nolint:gosec // our own script
	find.Stderr = &why
	path, err := find.Output()
	if err != nil {
		need.Missing(t, "there is no SeaweedFS: %v: %s", err, &why)
	}
	return strings.TrimSpace(string(path))
}

// loopbackCertificate borrows the self-signed certificate for 127.0.0.1 that net/http/httptest has.
func loopbackCertificate(t testing.TB) (certificate, key string) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	own := s.TLS.Certificates[0]
	raw, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	check(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate[0]})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw}))
}

// createBucket creates Bucket, and retries until the starting server can store an object in it.
func createBucket(t testing.TB, address string) {
	c, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1", MaxRetries: 1})
	check(t, err)
	for deadline := time.Now().Add(startTimeout); ; time.Sleep(200 * time.Millisecond) {
		// Ignore the error: an earlier attempt may have created the bucket, and PutObject fails if it is missing.
		_ = c.MakeBucket(t.Context(), Bucket, minio.MakeBucketOptions{})
		if _, err = c.PutObject(t.Context(), Bucket, "probe", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err == nil {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("SeaweedFS did not start: %v", err)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
