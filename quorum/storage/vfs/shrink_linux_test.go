package vfs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestShrinkTouchesOnlyUnsharedFiles(t *testing.T) {
	const size = 3*shrinkStep + 1
	for name, c := range map[string]struct {
		named, linked, open, stopped bool
		want                         int64
	}{
		"deleted":          {want: shrinkStep},
		"not deleted":      {named: true, want: size},
		"with a hard link": {linked: true, want: size},
		"open elsewhere":   {open: true, want: size},
		"stopped":          {stopped: true, want: size},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			path := filepath.Join(t.TempDir(), "segment")
			f, err := WithRetry(OS, 0, nil).Create(path)
			check(err)
			defer f.Close()
			check(f.Truncate(size))
			if c.linked {
				check(os.Link(path, path+".copy"))
			}
			if c.open {
				other, err := OS.Open(path)
				check(err)
				defer other.Close()
			}
			if !c.named {
				check(os.Remove(path))
			}
			Shrink(f, func() bool { return c.stopped })
			if got, err := f.Size(); err != nil || got != c.want {
				t.Errorf("the file has %d bytes (%v), want %d", got, err, c.want)
			}
		})
	}
}
