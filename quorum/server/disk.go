package server

import (
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// diskAdvice explains why the disk is below its reserve and what to do about it.
func (l *Loop) diskAdvice() string {
	own := l.dir.Log.Size()
	for _, c := range l.dir.Checkpoints() {
		own += c.Size
	}
	space, err := l.dir.Free()
	if err != nil {
		space.Free = 0
	}
	return diskAdvice(space, l.dir.Reserve(), l.dir.VolumeSize(), own)
}

func diskAdvice(space storage.Space, reserve, volume, own int64) string {
	switch {
	case space.Free > reserve:
		return "a write was refused although there is free space: a quota is used up, or there are too many files (df --inodes)"
	case volume-space.Free-own > volume/2:
		return "other files fill its volume: free some space or expand the volume"
	}
	return "its own data fills its volume: expand the volume"
}

func (s *server) disk(v *view) status.Disk {
	d := status.Disk{FreeBytes: -1, ReserveBytes: s.dir.Reserve(), BelowReserve: v.DiskLow, Full: v.Full, LogBytes: s.dir.Log.Size()}
	d.DataBytes = v.DataBytes
	d.DataLimitBytes = v.DataLimit
	d.ScrubbedAt = v.Integrity.Scrubbed.UTC()
	if i := v.Integrity; i.Corruption != "" {
		d.Corruption = &status.Corruption{At: i.CorruptAt.UTC(), Message: i.Corruption}
	}
	if free, err := s.FS.FreeSpace(s.cfg.LogDir); err == nil {
		d.FreeBytes = free
	}
	return d
}
