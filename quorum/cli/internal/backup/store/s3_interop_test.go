//go:build interop

package store

import (
	"fmt"
	"sync"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/testweed"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func TestSeaweedFS(t *testing.T) {
	server := testweed.Start(t)
	secret := func(t *testing.T, id, key string) Options {
		o := options(t, nil, map[string]string{accessKeyID: id + "\n", secretAccessKey: key}, server.HTTP, server.HTTPS)
		o.Endpoint, o.CredentialsDir = server.HTTP, "/secret"
		return o
	}
	writer := func(t *testing.T) Options { return secret(t, testweed.AccessKey, testweed.SecretKey) }

	t.Run("the contract, with the region from the server", func(t *testing.T) {
		o := writer(t)
		o.Region = ""
		must(t, open(t, "s3://backups/orders-test", o).Put(t.Context(), "neighbor", []byte("x")))
		s := open(t, "s3://backups/orders/", o)
		if testContract(t, s); s.ClockSkew().Abs().Seconds() > 30 {
			t.Errorf("clock skew %v on one machine", s.ClockSkew())
		}
	})
	t.Run("the contract, over HTTPS with a private CA and credentials from the environment", func(t *testing.T) {
		env := map[string]string{accessKeyID: testweed.AccessKey, secretAccessKey: testweed.SecretKey, "AWS_ENDPOINT_URL": server.HTTPS}
		o := options(t, env, map[string]string{"ca.crt": server.CA}, server.HTTPS)
		wantError(t, open(t, "s3://backups/tls", o).Put(t.Context(), "a", nil), "unknown authority")
		o.CredentialsDir = "/secret"
		testContract(t, open(t, "s3://backups/tls", o))
	})
	t.Run("a listing of several pages", func(t *testing.T) {
		s := open(t, "s3://backups/many", writer(t))
		var puts sync.WaitGroup
		for worker := range 4 {
			puts.Go(func() {
				for i := range 275 {
					if err := s.Put(t.Context(), fmt.Sprintf("h/c/log/%d-%d", worker, i), []byte("x")); err != nil {
						t.Error(err)
					}
				}
			})
		}
		if puts.Wait(); len(list(t, s)) != 1100 {
			t.Errorf("listed %d of 1100 objects", len(list(t, s)))
		}
	})
	t.Run("errors have the server's words", func(t *testing.T) {
		missing := open(t, "s3://no-such-bucket/orders", secret(t, testweed.ReadOnlyKey, testweed.SecretKey))
		wantError(t, missing.List(t.Context(), nil), "NoSuchBucket")
		_, err := missing.Get(t.Context(), "a")
		wantError(t, err, "NoSuchBucket")
		wrong := open(t, "s3://backups/orders", secret(t, testweed.AccessKey, "wrong"))
		wantError(t, wrong.List(t.Context(), nil), "SignatureDoesNotMatch")
		readOnly := open(t, "s3://backups/orders-test", secret(t, testweed.ReadOnlyKey, testweed.SecretKey))
		wantError(t, readOnly.Put(t.Context(), "a", []byte("x")), "AccessDenied")
		wantError(t, readOnly.Delete(t.Context(), "neighbor"), "AccessDenied")
	})
	t.Run("corrected credentials are read without a restart", func(t *testing.T) {
		o := secret(t, testweed.AccessKey, "")
		s := open(t, "s3://backups/rotated", o)
		wantError(t, s.Put(t.Context(), "a", []byte("x")), secretAccessKey+" is missing or empty")
		must(t, vfs.WriteFile(o.FS, "/secret/"+secretAccessKey, []byte(testweed.SecretKey)))
		must(t, s.Put(t.Context(), "a", []byte("x")))
	})
}
