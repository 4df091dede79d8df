//go:build realtime

package cli

import (
	"testing"
	"time"
)

func TestRealTimeDevPrintsItsAddressesWithinASecond(t *testing.T) {
	began := time.Now()
	c := start(t, "dev", "-o", "json")
	c.addresses(t)
	if took := time.Since(began); took > time.Second {
		t.Errorf("addresses after %v, want them within a second", took)
	}
	c.stop(t)
}
