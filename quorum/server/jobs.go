package server

import (
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// runJob runs one of the replica's background jobs. The replica limits how many run at once.
func (s *server) runJob(job *replica.Job) {
	began := time.Now()
	err := job.Run()
	took := time.Since(began)
	switch {
	case err == nil:
		s.metrics.Jobs.Record(job.Name, took)
		s.Log.Debug("Finished a job", "job", job.Name, "duration", took)
	case !errors.Is(err, storage.ErrCanceled) && !errors.Is(err, storage.ErrNothingNew):
		s.Log.Warn("Could not finish a job", "job", job.Name, "duration", took, "err", err)
	}
	_ = s.host.Post(func(l *Loop) { // fails only if the loop has ended
		delete(l.jobs, job)
		l.step(replica.Done{Job: job, Err: err})
	})
}
