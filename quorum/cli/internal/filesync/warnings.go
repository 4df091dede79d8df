package filesync

import (
	"errors"
	"log/slog"
	"sync"
	"time"
)

// detailsInterval is the time between two warnings that differ only in their details.
const detailsInterval = time.Minute

// detailedError has details that only the log may show, because they can quote values. They may also differ at each attempt.
type detailedError struct {
	summary, details string
}

func (e *detailedError) Error() string { return e.summary }

// warnings logs a lasting error once, and again whenever it changes. It is safe for concurrent use.
type warnings struct {
	log *slog.Logger

	mu     sync.Mutex
	logged map[series]loggedWarning
}

// series identifies the warnings about one operation.
type series struct {
	message string
	url     string // the name of a --notify-url, or empty
}

type loggedWarning struct {
	err, details string
	at           time.Time
}

// warn is warnOf for an operation that concerns no URL.
func (w *warnings) warn(message string, err error) (ended bool) {
	return w.warnOf(series{message: message}, err)
}

// warnOf logs an error unless it repeats the last one of its series. It reports whether a nil error has ended the series.
func (w *warnings) warnOf(s series, err error) (ended bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last, failing := w.logged[s]
	if err == nil {
		delete(w.logged, s)
		return failing
	}
	next := loggedWarning{err: err.Error(), at: time.Now()}
	if detailed, ok := errors.AsType[*detailedError](err); ok {
		next.details = detailed.details
	}
	detailsAreDue := next.details != last.details && next.at.Sub(last.at) >= detailsInterval
	if next.err == last.err && !detailsAreDue {
		return false
	}
	w.logged[s] = next
	log := w.log.With("err", err)
	if s.url != "" {
		log = log.With("url", s.url)
	}
	if next.details != "" {
		log = log.With("details", next.details)
	}
	log.Warn(s.message)
	return false
}
