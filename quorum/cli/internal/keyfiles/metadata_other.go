//go:build !unix

package keyfiles

import (
	"os"
	"path/filepath"
)

// metadataAt uses the modification time for the change time, which Lstat does not report on this system.
func metadataAt(dir *os.File, name string) (metadata, error) {
	info, err := os.Lstat(filepath.Join(dir.Name(), name))
	if err != nil {
		return metadata{}, err
	}
	modified := info.ModTime().UnixNano()
	return metadata{name: name, size: info.Size(), modified: modified, changed: modified}, nil
}
