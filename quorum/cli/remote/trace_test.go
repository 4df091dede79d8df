package remote

import (
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestTraceOfASoleVoter(t *testing.T) {
	const ms = status.Duration(time.Millisecond)
	quick := status.TracedAppend{Age: 2000 * ms, Checked: ms, Appended: 2 * ms, Fsynced: 5 * ms, Committed: 5 * ms, Answered: 6 * ms}
	slow := status.TracedAppend{Checked: ms / 2, Appended: ms, Fsynced: 80 * ms, Committed: 80 * ms, Answered: 81 * ms}
	var got strings.Builder
	if err := showTrace(&got, &status.Trace{NodeID: 2, Appends: []status.TracedAppend{quick, slow, quick}}); err != nil {
		t.Fatal(err)
	}
	const want = `node 2; appends: 3, the oldest 2s ago; times count from their arrival

STEP       MEDIAN                                    99 %       SLOWEST APPEND
checked    1.000 ms  █████                           1.000 ms   0.500 ms
appended   2.000 ms  ██████████                      2.000 ms   1.000 ms
fsynced    5.000 ms  █████████████████████████       80.000 ms  80.000 ms
committed  5.000 ms  █████████████████████████       80.000 ms  80.000 ms
answered   6.000 ms  ██████████████████████████████  81.000 ms  81.000 ms
`
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &got, want)
	}
}
