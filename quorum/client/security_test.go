package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

// A client that sets only a user still uses TLS. The member in this test does not support TLS.
func TestPasswordAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		c := Client{Dial: memnet.For(t).Dial, Security: &Security{User: "app", Password: "secret"}}
		if conn, err := c.settings().Connect(ctx, fakemember.StartAcceptingLeader(t)); err == nil {
			_ = conn.Close()
			t.Error("connected in plain")
		}
	})
}
