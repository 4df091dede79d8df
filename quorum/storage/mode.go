package storage

import (
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// OpaqueFile is an empty file that exists if the member last ran with topic.mode=opaque. RecoverQuorum
// needs it, because it has no configuration.
const OpaqueFile = "opaque"

// RecordMode durably records the mode in which the member runs.
func (d *Dir) RecordMode(mode record.Mode) error {
	recorded, err := d.recordedMode()
	switch {
	case err != nil || recorded == mode:
		return err
	case mode == record.Opaque:
		err = vfs.WriteFile(d.fs, d.file(OpaqueFile), nil)
	default:
		err = d.fs.Remove(d.file(OpaqueFile))
	}
	if err != nil {
		return ioFault(err)
	}
	return ioFault(d.syncLogDir())
}

func (d *Dir) recordedMode() (record.Mode, error) {
	if opaque, err := vfs.Exists(d.fs, d.file(OpaqueFile)); opaque || err != nil {
		return record.Opaque, ioFault(err)
	}
	return record.Keyed, nil
}
