// Package filesync implements `quorum sync`: it follows a client.Table, and writes each state to a keyfiles.Dir. sync.go has
// the loop, health.go the HTTP endpoints, and notify.go the requests that follow a change.
//
// Do not rely on this package: it may change with any release.
package filesync

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

const retryInterval = time.Second

// Options configure Run and Once.
type Options struct {
	Prefix string
	Dir    *keyfiles.Dir
	// Open loads the keys below the prefix. If it reads one member's copy, that must not be older than notBefore.
	Open      func(ctx context.Context, notBefore client.Position) (*client.Table, error)
	NotifyURL string // may be empty
	Dial      client.DialFunc
	Timeout   time.Duration // for a notification, and before a loss of contact is logged
	Log       *slog.Logger
}

// Result describes the files after a write.
type Result struct {
	keyfiles.Origin
	Files   int  `json:"files"`
	Skipped int  `json:"skipped"`
	Changed bool `json:"changed"`
	Stale   bool `json:"stale"`
}

// syncer is owned by the goroutine that writes the files. The other goroutines share only its health.
type syncer struct {
	Options
	health  *health
	skipped map[string]error  // the keys that the last write skipped
	logged  map[string]string // for each warning, the error that it was last logged with
}

func newSyncer(o Options) *syncer {
	h := &health{state: state{Result: Result{Origin: o.Dir.Origin(), Files: o.Dir.Len()}, lastContact: time.Now()}}
	if !o.Dir.Written() {
		h.state.problem = errNotWritten
	}
	return &syncer{Options: o, health: h, logged: map[string]string{}}
}

// Once writes the files and sends the notification.
func Once(ctx context.Context, o Options) (Result, error) {
	s := newSyncer(o)
	table, err := s.open(ctx)
	if err != nil {
		return Result{}, err
	}
	view := table.View()
	table.Close()
	result, err := s.write(view)
	if err != nil || o.NotifyURL == "" {
		return result, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	if err := s.notify(ctx); err != nil {
		return result, fmt.Errorf("the files are written, but the notification failed: %w", err)
	}
	return result, nil
}

// Run keeps the files current until ctx ends. It retries after every error, because a program depends on the files and on the
// readiness of this process. The listener may be nil.
func Run(ctx context.Context, o Options, listener net.Listener) {
	s := newSyncer(o)
	var background sync.WaitGroup
	defer background.Wait()
	if listener != nil {
		background.Go(func() { s.health.serve(ctx, listener, o.Log) })
	}
	changes := make(chan struct{}, 1) // changes during a notification need only one more
	if o.NotifyURL != "" {
		background.Go(func() { s.notifyEach(ctx, changes) })
	}
	for ctx.Err() == nil {
		table, err := s.open(ctx)
		if err == nil {
			s.follow(ctx, table, changes)
			table.Close()
		} else if ctx.Err() == nil {
			s.warn("Cannot load the keys; keeping the files", err)
			sleep.For(ctx, retryInterval)
		}
	}
}

func (s *syncer) open(ctx context.Context) (*client.Table, error) {
	origin := s.Dir.Origin()
	return s.Open(ctx, client.Position{ClusterID: origin.ClusterID, Offset: origin.Offset})
}

func (s *syncer) follow(ctx context.Context, table *client.Table, changes chan<- struct{}) {
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	var previous client.TableView
	var writeErr error
	due := true        // the files must be written even if no key has changed
	announced := false // an earlier process may have been killed between a change and its notification
	for {
		view := table.View()
		if due || differs(view, previous) {
			var result Result
			result, writeErr = s.write(view)
			s.warn("Cannot update the files", writeErr)
			if result.Changed || writeErr == nil && !announced {
				announced = writeErr == nil // after an error, the retry completes the files without changing them
				select {
				case changes <- struct{}{}:
				default:
				}
			}
		}
		s.noteContact(view.Status)
		previous = view
		select {
		case <-ctx.Done():
			return
		case <-view.Replaced():
			due = false
		case <-tick.C:
			due = writeErr != nil
		}
	}
}

func differs(view, previous client.TableView) bool {
	for range view.Since(previous) {
		return true
	}
	return view.Status.ClusterID != previous.Status.ClusterID || view.Status.Stale != previous.Status.Stale
}

// write makes the files show a view.
func (s *syncer) write(view client.TableView) (Result, error) {
	files, skipped := keyfiles.FromEntries(s.Prefix, view.List(s.Prefix))
	for key, reason := range skipped {
		if s.skipped[key] == nil {
			s.Log.Warn("Skipped a key that no file can represent", "key", fmt.Sprintf("%.300s", key), "reason", reason)
		}
	}
	s.skipped = skipped

	origin := keyfiles.Origin{ClusterID: view.Status.ClusterID, Offset: view.Status.Offset}
	result := Result{Skipped: len(skipped), Stale: view.Status.Stale}
	var err error
	if len(files) == 0 && s.Dir.Len() > 0 && origin.ClusterID != s.Dir.Origin().ClusterID {
		err = fmt.Errorf("the files are from cluster %s, and cluster %s has no keys below %q: "+
			"restore its data, write a key, or start with an empty directory", s.Dir.Origin().ClusterID, origin.ClusterID, s.Prefix)
	} else {
		result.Changed, err = s.Dir.Write(files, origin)
	}
	result.Origin, result.Files = s.Dir.Origin(), s.Dir.Len()
	s.health.wrote(result, err)
	if result.Stale {
		s.warn("No leader responds; using one member's copy", errStale)
	}
	if result.Changed {
		s.Log.Info("Updated the files", "cluster", origin.ClusterID, "offset", origin.Offset, "files", result.Files)
	}
	return result, err
}

func (s *syncer) noteContact(status client.TableStatus) {
	age := s.health.contacted(status.LastContact)
	err := status.Err
	if err == nil && age > max(s.Timeout, 3*time.Second) {
		err = errNoContact
	}
	if s.warn("Cannot follow the quorum; keeping the files", err) {
		s.Log.Info("Following the quorum again")
	}
}

// warn logs an error unless it repeats the last one with that message. It reports whether a nil error has ended a series.
func (s *syncer) warn(message string, err error) (ended bool) {
	last, failing := s.logged[message]
	if err == nil {
		delete(s.logged, message)
		return failing
	}
	if last != err.Error() {
		s.Log.Warn(message, "err", err)
	}
	s.logged[message] = err.Error()
	return false
}
