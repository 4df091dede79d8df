package session_test

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

const timeout = 3 * time.Second // the default of a Client

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newClient returns a Client on the test's network.
func newClient(t *testing.T) *client.Client { return &client.Client{Dial: memnet.For(t).Dial} }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
