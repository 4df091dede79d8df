package keyhttp

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/healthport"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/sidecar"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/promtext"
)

var errNotLoaded = errors.New("the keys have not been loaded yet")

// statuses are those that the handler responds with.
var statuses = [...]int{
	http.StatusOK, http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed,
	http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusNotImplemented, http.StatusServiceUnavailable,
	http.StatusGatewayTimeout,
}

// responseCounts has a counter for each of the statuses.
type responseCounts [len(statuses)]atomic.Uint64

func (c *responseCounts) add(status int) { c[slices.Index(statuses[:], status)].Add(1) }

// health is what --health shows. It has no keys or values, because its port is open to the network.
type health struct {
	started   time.Time
	stores    atomic.Pointer[[]*store] // nil until the keys are served
	responses responseCounts
}

func (h *health) endpoints() healthport.Endpoints {
	return healthport.Endpoints{Ready: h.ready, Metrics: h.writeMetrics}
}

// ready succeeds through an outage, which would otherwise take all Pods with this sidecar out of
// their Services.
func (h *health) ready() (string, error) {
	if h.stores.Load() == nil {
		return "", errNotLoaded
	}
	return h.worstContact().ReadyText(), nil
}

// worstContact returns the oldest contact of any prefix, with the first error.
func (h *health) worstContact() sidecar.Contact {
	stores := h.stores.Load()
	if stores == nil {
		return sidecar.Contact{Last: h.started}
	}

	worst := sidecar.Contact{Last: time.Now()}
	for _, s := range *stores {
		c := s.contact(s.table.Status())
		if c.Last.Before(worst.Last) {
			worst.Last = c.Last
		}
		if worst.Err == nil {
			worst.Err = c.Err
		}
	}
	return worst
}

func (h *health) writeMetrics(w *promtext.Writer) {
	stores := h.stores.Load()
	age := time.Since(h.worstContact().Last).Seconds()
	w.Gauge("quorum_serve_ready", "1 if /readyz succeeds.", promtext.Bool(stores != nil))
	w.Gauge("quorum_serve_last_contact_age_seconds", "Time since the last contact with the quorum, or since the start.", age)
	for i, status := range statuses {
		w.Counter("quorum_serve_responses_total", "Responses by HTTP status.", h.responses[i].Load(), "code", strconv.Itoa(status))
	}
	if stores == nil {
		return
	}

	gauge := func(name, help string, value func(*store) float64) {
		for _, s := range *stores {
			w.Gauge(name, help, value(s), "prefix", s.prefix)
		}
	}
	gauge("quorum_serve_failing", "1 while every read of the prefix fails, as with a revoked password.",
		func(s *store) float64 { return promtext.Bool(s.table.Status().Err != nil) })
	gauge("quorum_serve_stale", "1 if the keys are from one member's copy.",
		func(s *store) float64 { return promtext.Bool(s.table.Status().Stale) })
	gauge("quorum_serve_offset", "The keys reflect all records before this offset.",
		func(s *store) float64 { return float64(s.table.Status().Offset) })
	gauge("quorum_serve_keys", "Keys below the prefix.",
		func(s *store) float64 { return float64(s.table.Status().Keys) })
	gauge("quorum_serve_omitted_values", "Values that are not served because the prefix exceeds --max-bytes.",
		func(s *store) float64 { return float64(countOmitted(s.table)) })
	gauge("quorum_serve_waiting_reads", "Reads that wait for a change.",
		func(s *store) float64 { return float64(s.waiters.len()) })
}

func countOmitted(table *client.Table) int {
	count := 0
	for e := range table.List("") {
		if e.Omitted != nil {
			count++
		}
	}
	return count
}
