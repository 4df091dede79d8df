package sidecar

import (
	"errors"
	"log/slog"
	"sync"
	"time"
)

// detailsInterval is the time between two warnings that differ only in their details.
const detailsInterval = time.Minute

// DetailedError has details that the health port must not show, because they can quote values. They
// may also differ at each attempt.
type DetailedError struct {
	Summary, Details string
}

func (e *DetailedError) Error() string { return e.Summary }

// WithDetails returns the text of an error, followed by its details if it has any.
func WithDetails(err error) string {
	if details := detailsOf(err); details != "" {
		return err.Error() + ": " + details
	}
	return err.Error()
}

func detailsOf(err error) string {
	if detailed, ok := errors.AsType[*DetailedError](err); ok {
		return detailed.Details
	}
	return ""
}

// Warnings logs a lasting error once, and again whenever it changes. It is safe for concurrent use.
type Warnings struct {
	log *slog.Logger

	mu     sync.Mutex
	logged map[Series]loggedWarning
}

// Series identifies the warnings about one operation.
type Series struct {
	Message string
	URL     string // the name of a --notify-url, or empty
}

type loggedWarning struct {
	err, details string
	at           time.Time
}

func NewWarnings(log *slog.Logger) *Warnings {
	return &Warnings{log: log, logged: map[Series]loggedWarning{}}
}

// Warn is WarnOf for an operation that concerns no URL.
func (w *Warnings) Warn(message string, err error) (ended bool) {
	return w.WarnOf(Series{Message: message}, err)
}

// WarnOfContact logs the start, the changes and the end of a loss of contact.
func (w *Warnings) WarnOfContact(message string, c Contact) {
	if w.Warn(message, c.Err) {
		w.log.Info("Following the quorum again")
	}
}

// WarnOf logs an error unless it repeats the last one of its series. It reports whether a nil error has ended the series.
func (w *Warnings) WarnOf(s Series, err error) (ended bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last, failing := w.logged[s]
	if err == nil {
		delete(w.logged, s)
		return failing
	}

	next := loggedWarning{err: err.Error(), details: detailsOf(err), at: time.Now()}
	detailsAreDue := next.details != last.details && next.at.Sub(last.at) >= detailsInterval
	if next.err == last.err && !detailsAreDue {
		return false
	}

	w.logged[s] = next
	log := w.log.With("err", err)
	if s.URL != "" {
		log = log.With("url", s.URL)
	}
	if next.details != "" {
		log = log.With("details", next.details)
	}
	log.Warn(s.Message)
	return false
}
