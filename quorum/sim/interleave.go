package sim

import (
	"iter"
	"syscall"

	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// In a real member, a background job such as creating a snapshot runs on its own goroutine,
// concurrently with the event loop. If plan.interleaved is set, the simulation imitates that with a
// coroutine that pauses before each disk read. The replica can then handle events after the job has
// read the in-memory state and before it reads the file. Pausing there cannot deadlock, because
// package storage holds no lock during a read.

// interleave runs a job after a random delay, and calls done with its result.
func (m *member) interleave(job *replica.Job, done func(error)) {
	delay := m.w.plan.snapshots.job
	if !m.w.plan.interleaved {
		m.scheduleIfAlive(m.w.now+m.io.about(delay), func() { done(job.Run()) })
		return
	}
	var err error
	var pause func(struct{}) bool
	disk := m.disk
	next, abort := iter.Pull(func(yield func(struct{}) bool) {
		pause, disk.yield = yield, yield
		err = job.Run()
	})
	m.aborts = append(m.aborts, abort)
	var resume func()
	resume = func() {
		disk.yield = pause
		defer func() { disk.yield = nil }()
		_, paused := next()
		disk.yield = nil
		if !paused {
			done(err)
			return
		}
		truncations := disk.cut
		m.scheduleIfAlive(m.w.now+m.io.about(delay/4), func() {
			if disk.cut > truncations {
				m.w.saw(truncatedBesideJob)
			}
			resume()
		})
	}
	m.scheduleIfAlive(m.w.now+m.io.about(delay/4), resume)
}

// ReadAt reads from the file. If the caller is a background job, it first pauses the job so that other
// events can run. If the process has died meanwhile, it returns an error, which ends the job.
func (f *watchedFile) ReadAt(p []byte, off int64) (int, error) {
	if pause := f.d.yield; pause != nil && !pause(struct{}{}) {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

// abortJobs ends the coroutines of a process that has died.
func (m *member) abortJobs() {
	for _, abort := range m.aborts {
		abort()
	}
	m.aborts = nil
}

func (w *world) abortJobs() {
	for _, m := range w.members {
		m.disk.crashIn = 0
		m.abortJobs()
	}
}
