package storage_test

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Freeing a file in steps involves pauses. Install runs on the event loop, so it must not do that.
func TestOnlyBackgroundCleaningFreesFilesInSteps(t *testing.T) {
	for name, installs := range map[string]bool{"cleaning": false, "installing a snapshot": true} {
		t.Run(name, func(t *testing.T) {
			d, dir := benchDir(t)
			defer d.Abandon()
			images(t, d, 10<<20)
			old := compact(t, d)
			// A descriptor with O_PATH shows the size of the deleted file, but does not count as a reader.
			file, err := os.OpenFile(dir+strings.TrimPrefix(checkpointFile(old.ID), dataDir), unix.O_PATH, 0)
			must(t, err)
			defer file.Close()

			if installs {
				leader, _ := benchDir(t)
				defer leader.Abandon()
				images(t, leader, 11<<20)
				copyCheckpoint(t, leader, d, compact(t, leader), make([]byte, 1<<20))
			} else {
				images(t, d, 11<<20)
				compact(t, d)
				cleanAll(t, d)
			}

			left, err := file.Stat()
			must(t, err)
			if inSteps := left.Size() < old.Size; inSteps == installs || len(d.Checkpoints()) != 1 {
				t.Errorf("the deleted checkpoint has %d of %d bytes, and %d checkpoints remain", left.Size(), old.Size, len(d.Checkpoints()))
			}
		})
	}
}
