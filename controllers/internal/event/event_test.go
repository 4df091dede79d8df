package event

import (
	"strings"
	"testing"
	"unicode/utf8"

	"k8s.io/client-go/tools/events"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// The API server rejects an event whose note exceeds 1 kB, and that failure is not visible anywhere.
func TestEventsFit(t *testing.T) {
	recorder := events.NewFakeRecorder(1)
	r := Recorder{To: recorder}
	r.Record(&v1alpha1.MetadataQuorum{}, nil, "Warning", "InvalidTemplate", ActionObserve, "%s", "the API server refuses it: "+strings.Repeat("ß", 2000))
	note := strings.TrimPrefix(<-recorder.Events, "Warning InvalidTemplate ")
	if len(note) > 1024 || !utf8.ValidString(note) || !strings.HasPrefix(note, "the API server refuses it: ß") {
		t.Errorf("the note has %d bytes, want at most 1024: %.60s", len(note), note)
	}
}
