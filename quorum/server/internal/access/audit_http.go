package access

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/kraft-operator/kraft-operator/quorum/server/internal/admin"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// excerptBytes limits what is logged of a path or body that no handler accepts.
const excerptBytes = 512

// serveAudited serves a request to ADMIN. Unless the request only reads, it logs it before, and its outcome afterwards.
func (ctl *Control) serveAudited(user string, handler http.Handler, w http.ResponseWriter, r *http.Request) {
	if onlyReads(r) {
		handler.ServeHTTP(w, r)
		return
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, admin.MaxBody))
	a := ctl.received(user, r.RemoteAddr, excerpt(r.Method+" "+r.URL.Path), describeBody(r.URL.Path, body))
	response := &recordedResponse{ResponseWriter: w, code: http.StatusOK}
	if err != nil {
		admin.WriteProblem(response, http.StatusBadRequest, status.Problem{Code: status.InvalidRequest, Message: "body: " + err.Error()})
	} else {
		r.Body = io.NopCloser(bytes.NewReader(body))
		handler.ServeHTTP(response, r)
	}
	a.finished(response.outcome())
}

func onlyReads(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead
}

// describeBody returns the request as its handler parses it, so that padding or repeated keys hide nothing.
func describeBody(path string, body []byte) string {
	var request any
	switch path {
	case status.HandoffPath:
		request = &status.HandoffRequest{}
	case status.VotersPath:
		request = &status.VotersRequest{}
	}
	if request != nil && json.NewDecoder(bytes.NewReader(body)).Decode(request) == nil {
		if parsed, err := json.Marshal(request); err == nil {
			return string(parsed)
		}
	}
	return excerpt(string(bytes.TrimSpace(body)))
}

func excerpt(text string) string {
	if len(text) <= excerptBytes {
		return text
	}
	return fmt.Sprintf("%s… (%d bytes)", text[:excerptBytes], len(text))
}

// recordedResponse keeps a copy of the response that a handler writes.
type recordedResponse struct {
	http.ResponseWriter
	code int
	body bytes.Buffer
}

func (r *recordedResponse) WriteHeader(code int) {
	r.code = code
	r.ResponseWriter.WriteHeader(code)
}

func (r *recordedResponse) Write(p []byte) (int, error) {
	r.body.Write(p)
	return r.ResponseWriter.Write(p)
}

// outcome returns the status, and the message of an error response.
func (r *recordedResponse) outcome() string {
	text := fmt.Sprint(r.code, " ", http.StatusText(r.code))
	var problem status.Problem
	if json.Unmarshal(r.body.Bytes(), &problem) == nil && problem.Message != "" {
		text += ": " + excerpt(problem.Message)
	}
	return text
}
