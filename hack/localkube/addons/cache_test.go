package main

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

type fixedNames map[string][]netip.Addr

func (f fixedNames) addresses(_ context.Context, name string) ([]netip.Addr, error) {
	return f[name], nil
}

func TestCacheKeepsAnswersWhileItsFileExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := []netip.Addr{netip.MustParseAddr("10.244.0.2")}, []netip.Addr{netip.MustParseAddr("10.244.0.3")}
		source := fixedNames{}
		c := newCache(source, filepath.Join(t.TempDir(), "dns-cache"))
		expect := func(after time.Duration, want []netip.Addr) {
			t.Helper()
			time.Sleep(after)
			if got, err := c.addresses(t.Context(), "pod"); err != nil || !slices.Equal(got, want) {
				t.Errorf("got %v and %v, want %v", got, err, want)
			}
		}
		if err := os.WriteFile(c.file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		expect(0, nil)
		source["pod"] = first
		expect(4*time.Second, nil)
		expect(time.Second, first)
		source["pod"] = second
		expect(29*time.Second, first)
		expect(time.Second, second)
		if err := os.Remove(c.file); err != nil {
			t.Fatal(err)
		}
		source["pod"] = first
		expect(0, first)
	})
}
