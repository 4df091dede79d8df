//go:build unix

package keyfiles

import (
	"os"

	"golang.org/x/sys/unix"
)

// metadataAt needs one system call, whereas an os.Root would open and close each folder of the path.
func metadataAt(dir *os.File, name string) (metadata, error) {
	var s unix.Stat_t
	err := unix.Fstatat(int(dir.Fd()), name, &s, unix.AT_SYMLINK_NOFOLLOW)
	return metadata{name: name, inode: s.Ino, size: s.Size, modified: s.Mtim.Nano(), changed: s.Ctim.Nano()}, err
}
