package storage

import (
	"path"
	"strconv"

	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Two small files record facts about a member that its log cannot be relied on to show. A stored
// directory may lack them.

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

// SoleVoterFile holds "true" while the member is the only voter, and "false" afterwards. A member that never
// was has no such file. It decides whether a corrupt log can be copied from other voters, because the
// readable part of such a log may end with an outdated voter set.
const SoleVoterFile = "sole-voter"

// RecordSoleVoter durably records whether the member is the only voter. It does I/O only after a change.
func (d *Dir) RecordSoleVoter(sole bool) error {
	text := strconv.FormatBool(sole)
	if d.sole == text || d.sole == "" && !sole {
		return nil
	}
	if err := vfs.WriteFileAtomic(d.fs, d.file(SoleVoterFile), []byte(text)); err != nil {
		return d.Log.fail(err)
	}
	d.sole = text
	return nil
}

// WasSoleVoter returns what RecordSoleVoter has recorded in a log directory, if anything.
func WasSoleVoter(fsys vfs.FS, logDir string) (sole, known bool) {
	sole, err := strconv.ParseBool(readSoleVoter(fsys, logDir))
	return sole, err == nil
}

// readSoleVoter treats an unreadable file as missing, because the log and quorum-state are the fallback.
func readSoleVoter(fsys vfs.FS, logDir string) string {
	text, _ := vfs.ReadFile(fsys, path.Join(logDir, SoleVoterFile))
	return string(text)
}
