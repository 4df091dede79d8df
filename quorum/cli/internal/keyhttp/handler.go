package keyhttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyhttp/request"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/sidecar"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

const (
	maxValueBytes = client.MaxRecordBytes
	maxTxnBytes   = client.MaxRecordBytes * 3 / 2 // its values are in base64

	// unknownAge is reported for a member's copy that does not know when it was last up to date.
	unknownAge = 24 * time.Hour
)

// handler serves the routes. Each of its methods either responds and returns the status, or returns
// an error and has written nothing.
type handler struct {
	address   string // of the listener
	prefixes  prefixes
	stores    map[string]*store // by prefix
	responses *responseCounts
	warnings  *sidecar.Warnings
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")

	status, err := h.serve(w, r)
	if err != nil {
		err = withAdvice(err)
		status = statusOf(err)
		http.Error(w, sidecar.WithDetails(err), status)
	}

	if r.Context().Err() != nil {
		return // the client has left, as every watcher does in the end
	}
	h.responses.add(status)
	if status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout {
		h.warnings.Warn("Cannot serve a request", &sidecar.DetailedError{Summary: "the status is 503 or 504", Details: err.Error()})
	}
}

func (h *handler) serve(w http.ResponseWriter, r *http.Request) (status int, err error) {
	parsed, err := request.Parse(r)
	if err != nil {
		return 0, err
	}

	switch parsed := parsed.(type) {
	case request.Read:
		return h.serveRead(r.Context(), w, parsed)
	case request.Write:
		return h.serveWrite(w, r, parsed.Operation)
	case request.Txn:
		return h.serveTxn(w, r, parsed)
	case request.Leader:
		fmt.Fprintf(w, "%q", h.leaderAddress())
	case request.Self:
		fmt.Fprintf(w, `{"Config":{"Datacenter":%q,"NodeName":"quorum"}}`, request.Datacenter)
	}
	return http.StatusOK, nil
}

func (h *handler) serveRead(ctx context.Context, w http.ResponseWriter, r request.Read) (status int, err error) {
	prefix, err := h.prefixes.ofRead(r.Selection)
	if err != nil {
		return 0, err
	}
	s := h.stores[prefix]
	got, err := s.read(ctx, r)
	if err != nil {
		return 0, err
	}
	if got.omittedKey != "" && r.Form != request.AsKeys {
		return 0, errOmitted(got.omittedKey)
	}

	w.Header().Set("X-Consul-Index", strconv.FormatUint(got.index, 10))
	if state := got.view.Status; r.Stale {
		setContact(w.Header(), min(time.Since(state.LastContact), unknownAge), s.contact(state).Err)
	} else {
		setContact(w.Header(), 0, nil)
	}
	if len(r.Key) < len(prefix) { // the quorum may have more such keys, outside the prefix
		w.Header().Set("X-Consul-Results-Filtered-By-ACLs", "true")
	}

	listsAllKeys := r.Key == "" && r.Form == request.AsKeys // Consul then returns an empty array
	if !got.found && !listsAllKeys {
		w.Header().Del("Content-Type")
		w.WriteHeader(http.StatusNotFound)
		return http.StatusNotFound, nil
	}
	writeResult(w, r, got)
	return http.StatusOK, nil
}

// setContact sets the headers that tell how current a result is. Consul sends their names in this form too.
func setContact(header http.Header, age time.Duration, problem error) {
	header.Set("X-Consul-Lastcontact", strconv.FormatInt(age.Milliseconds(), 10))
	header.Set("X-Consul-Knownleader", strconv.FormatBool(problem == nil))
}

func (h *handler) serveWrite(w http.ResponseWriter, r *http.Request, op request.Operation) (status int, err error) {
	if op.Value, err = readBody(w, r, maxValueBytes); err != nil {
		return 0, err
	}
	got, err := h.txn(r.Context(), []request.Operation{op})
	if err != nil {
		return 0, err
	}

	_, _ = io.WriteString(w, strconv.FormatBool(len(got.failures) == 0))
	return http.StatusOK, nil
}

func (h *handler) serveTxn(w http.ResponseWriter, r *http.Request, t request.Txn) (status int, err error) {
	body, err := readBody(w, r, maxTxnBytes)
	if err != nil {
		return 0, err
	}
	ops, err := request.ParseOperations(body)
	if err != nil {
		return 0, err
	}
	got, err := h.txn(r.Context(), ops)
	if err != nil {
		return 0, err
	}

	status = http.StatusOK
	if len(got.failures) > 0 {
		status = http.StatusConflict
	}
	setContact(w.Header(), 0, nil)
	w.WriteHeader(status)
	writeOutcome(w, t, got)
	return status, nil
}

func (h *handler) txn(ctx context.Context, ops []request.Operation) (outcome, error) {
	if len(ops) == 0 {
		return outcome{}, nil
	}
	prefix, err := h.prefixes.ofTxn(ops)
	if err != nil {
		return outcome{}, err
	}
	return h.stores[prefix].txn(ctx, ops)
}

// leaderAddress is the sidecar's own address, or empty in an outage. Clients only check which it is.
func (h *handler) leaderAddress() string {
	for _, s := range h.stores {
		if s.contact(s.table.Status()).Err != nil {
			return ""
		}
	}
	return h.address
}

// readBody refuses a body that is declared too large without reading it.
func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	var body []byte
	var err error
	if r.ContentLength <= limit {
		body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	}

	_, exceeded := errors.AsType[*http.MaxBytesError](err)
	switch {
	case exceeded || r.ContentLength > limit:
		return nil, request.Errorf(http.StatusRequestEntityTooLarge, "the body exceeds %d bytes", limit)
	case err != nil:
		return nil, request.Errorf(http.StatusBadRequest, "read the body: %v", err)
	}
	return body, nil
}
