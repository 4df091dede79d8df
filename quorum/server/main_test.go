package server

import (
	"testing"

	"go.uber.org/goleak"
)

// No test may leave a goroutine behind: who starts one waits for it.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
