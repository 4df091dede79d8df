package access

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestAuditIgnoresTheLogLevelAndBoundsItsLines(t *testing.T) {
	var logged strings.Builder
	ctl := &Control{Options: Options{Log: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))}}
	body := "line\n" + strings.Repeat("x", 10*maxAuditBytes)
	r := httptest.NewRequest(http.MethodPost, status.HandoffPath, strings.NewReader(body))
	ctl.auditHTTP("operator", r)
	if got := logged.String(); !strings.Contains(got, "Received an administrative request") || strings.Count(got, "\n") != 1 || len(got) > 2*maxAuditBytes {
		t.Errorf("logged %q", got)
	}
	if got, err := io.ReadAll(r.Body); err != nil || string(got) != body {
		t.Errorf("the handler gets %d of %d bytes, %v", len(got), len(body), err)
	}
}
