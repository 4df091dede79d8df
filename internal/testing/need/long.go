package need

import "testing"

// Long skips a slow test under -short, which moves it from make test to make test-long. The runs with
// the race detector or the expensive assertions pass -short only for fewer seeds, so they keep the test.
func Long(t T) {
	t.Helper()
	if testing.Short() && !instrumented {
		t.Skipf("make test-long runs this test")
	}
}
