package vfs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestShrinkTouchesOnlyUnsharedFiles(t *testing.T) {
	const size = 3*shrinkStep + 1
	for name, c := range map[string]struct {
		named, linked, open, readOnly, hurried bool
		want                                   int64
	}{
		"deleted":                    {want: shrinkStep},
		"not deleted":                {named: true, want: size},
		"with a hard link":           {linked: true, want: size},
		"open elsewhere":             {open: true, want: size},
		"read-only":                  {readOnly: true, want: shrinkStep},
		"read-only with a hard link": {readOnly: true, linked: true, want: size},
		"hurried":                    {hurried: true, want: size},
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
			if c.readOnly {
				check(f.Protect())
				check(f.Close())
				f, err = OS.Open(path)
				check(err)
				defer f.Close()
			}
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
			var pacer Pacer
			if c.hurried {
				pacer.Hurry()
			}
			Shrink(f, &pacer)
			if copied, err := os.Stat(path + ".copy"); c.linked && c.readOnly && (err != nil || copied.Mode() != 0o400) {
				t.Errorf("the hard link is %v (%v), want it to stay read-only", copied, err)
			}
			if got, err := f.Size(); err != nil || got != c.want {
				t.Errorf("the file has %d bytes (%v), want %d", got, err, c.want)
			}
		})
	}
}
