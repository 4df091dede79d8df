package server

import (
	"errors"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// runJob runs one of the replica's background jobs. The replica limits how many run at once.
func (s *server) runJob(job *replica.Job) {
	began := time.Now()
	err := job.Run()
	took := time.Since(began)
	switch {
	case err == nil:
		s.metrics.jobs.note(job.Name, took)
		s.Log.Debug("Finished a job", "job", job.Name, "duration", took)
	case !errors.Is(err, storage.ErrCanceled) && !errors.Is(err, storage.ErrNothingNew):
		s.Log.Warn("Could not finish a job", "job", job.Name, "duration", took, "err", err)
	}
	_ = s.host.Post(func(l *Loop) { // fails only if the loop has ended
		delete(l.jobs, job)
		l.step(replica.Done{Job: job, Err: err})
	})
}

// jobTimes holds the duration of the last job of each name.
type jobTimes struct {
	mu   sync.Mutex
	last map[string]time.Duration
}

func (j *jobTimes) note(name string, took time.Duration) {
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
func (m *metrics) exposeSnapshots(e *exposition, v *view) {
	e.gauge("quorum_snapshots", "Snapshots that are kept.", float64(v.snapshots.Count))
	e.gauge("quorum_snapshot_uncovered_bytes", "Approximate size of the log after the newest snapshot.", float64(v.snapshots.LogBytes))
	if n := v.snapshots.Newest; n.ID.Offset > 0 {
		e.gauge("quorum_snapshot_offset", "Offset up to which the newest snapshot covers the log.", float64(n.ID.Offset))
		e.gauge("quorum_snapshot_bytes", "Size of the newest snapshot.", float64(n.Size))
		e.gauge("quorum_snapshot_records", "Records in the newest snapshot: the latest of each key, and retained tombstones; -1 if not known.", float64(n.Records))
		e.gauge("quorum_snapshot_age_seconds", "Age of the newest snapshot. For one that was downloaded or found at startup, the age of its last record.",
			(v.snapshots.Age + time.Duration(v.now-v.snapshots.At)).Seconds())
	}
	e.gauge("quorum_snapshot_seconds", "How long the last snapshot took to make; 0 for none.", m.jobs.seconds("snapshot"))
	if d := v.Download; d != nil {
		e.gauge("quorum_snapshot_download_bytes", "Bytes received of the snapshot that is being downloaded.", float64(d.Position))
		e.gauge("quorum_snapshot_download_size_bytes", "Size of the snapshot that is being downloaded, -1 if not known yet.", float64(d.Size))
	}
}

func snapshotStatus(v *view) *status.Snapshot {
	n := v.snapshots.Newest
	if n.ID.Offset == 0 {
		return nil
	}
	return &status.Snapshot{
		Offset: n.ID.Offset, Epoch: int32(n.ID.Epoch), Bytes: n.Size, Records: n.Records,
		AgeMs: time.Duration(v.now - v.snapshots.At).Milliseconds(),
	}
}

func downloadStatus(v *view) *status.Download {
	d := v.Download
	if d == nil {
		return nil
	}
	return &status.Download{Offset: d.Snapshot.Offset, Epoch: int32(d.Snapshot.Epoch), Position: d.Position, Size: d.Size}
}
