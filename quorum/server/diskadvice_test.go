package server

import (
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

func TestDiskAdvice(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		free, own int64
		want      string
	}{
		"live data":                      {free: 10 * mib, own: 900 * mib, want: "its own data"},
		"live data, and a new snapshot":  {free: 10 * mib, own: 600 * mib, want: "its own data"},
		"a neighbour":                    {free: 10 * mib, own: 40 * mib, want: "other files"},
		"a quota, or a lack of inodes":   {free: 500 * mib, own: 40 * mib, want: "a write was refused"},
		"nothing is left, and no quota":  {own: 40 * mib, want: "other files"},
		"as much is left as the reserve": {free: 64 * mib, own: 900 * mib, want: "its own data"},
	} {
		if got := diskAdvice(storage.Space{Free: c.free}, 64*mib, 1024*mib, c.own); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
