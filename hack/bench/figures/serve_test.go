package main

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTheComparisonWithConsulNamesItsVersion(t *testing.T) {
	r := parsed(t, `
cpu: Xeon
cores: 2
quorum: 0.9.0
consul: 1.14.11
BenchmarkLog/http=calls/system=ours 1 5000 put/s 1 tls
BenchmarkLog/http=calls/system=consul 1 1500 put/s 1 tls`)
	want := "| Measurement | `quorum serve` | Consul | Rounds |" + `
|---|--:|--:|--:|
| Puts per second with 64 callers | 5,000 | 1,500 | 1 |

Version 0.9.0 was measured on 2 cores (Xeon).
The peer is Consul 1.14.11.
`
	if diff := cmp.Diff(want, r.serveBlock()); diff != "" {
		t.Error(diff)
	}
}
