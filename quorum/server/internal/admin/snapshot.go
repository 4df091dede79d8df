package admin

import (
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/promtext"
	"github.com/kraft-operator/kraft-operator/quorum/server/internal/published"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// jobTimes holds the duration of the last job of each name.
type jobTimes struct {
	mu   sync.Mutex
	last map[string]time.Duration
}

func (j *jobTimes) Record(name string, took time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.last == nil {
		j.last = map[string]time.Duration{}
	}
	j.last[name] = took
}

func (j *jobTimes) seconds(name string) float64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.last[name].Seconds()
}

// exposeSnapshots writes the snapshot metrics.
func (m *Metrics) exposeSnapshots(e *promtext.Writer, v *published.View) {
	e.Gauge("quorum_snapshots", "Snapshots that are kept.", float64(v.Snapshots.Count))
	e.Gauge("quorum_snapshot_uncovered_bytes", "Approximate size of the log after the newest snapshot.", float64(v.Snapshots.LogBytes))
	if n := v.Snapshots.Newest; n.ID.Offset > 0 {
		e.Gauge("quorum_snapshot_offset", "Offset up to which the newest snapshot covers the log.", float64(n.ID.Offset))
		e.Gauge("quorum_snapshot_bytes", "Size of the newest snapshot.", float64(n.Size))
		e.Gauge("quorum_snapshot_records", "Records in the newest snapshot: the latest of each key, and retained tombstones; -1 if not known.",
			float64(n.Records))
		e.Gauge("quorum_snapshot_age_seconds", "Age of the newest snapshot. For one that was downloaded or found at startup, the age of its last record.",
			(v.Snapshots.Age + time.Duration(v.Now-v.Snapshots.At)).Seconds())
	}
	e.Gauge("quorum_snapshot_seconds", "How long the last snapshot took to make; 0 for none.", m.Jobs.seconds("snapshot"))
	if d := v.Download; d != nil {
		e.Gauge("quorum_snapshot_download_bytes", "Bytes received of the snapshot that is being downloaded.", float64(d.Position))
		e.Gauge("quorum_snapshot_download_size_bytes", "Size of the snapshot that is being downloaded, -1 if not known yet.", float64(d.Size))
	}
}

func snapshotStatus(v *published.View) *status.Snapshot {
	n := v.Snapshots.Newest
	if n.ID.Offset == 0 {
		return nil
	}
	return &status.Snapshot{
		Offset: n.ID.Offset, Epoch: int32(n.ID.Epoch), Bytes: n.Size, Records: n.Records,
		AgeMs: time.Duration(v.Now - v.Snapshots.At).Milliseconds(),
	}
}

func downloadStatus(v *published.View) *status.Download {
	d := v.Download
	if d == nil {
		return nil
	}
	return &status.Download{Offset: d.Snapshot.Offset, Epoch: int32(d.Snapshot.Epoch), Position: d.Position, Size: d.Size}
}
