package relay

import (
	"slices"
	"testing"
)

func TestResponseServesOnlyTheReadersThatAskedBeforeItsRequest(t *testing.T) {
	var q Queue[string]
	q.Add("a")
	q.Add("b")
	first := q.Start(1, 5)
	q.Add("late")
	if q.NeedsRequest() {
		t.Error("a second request is needed while the first is in flight")
	}
	if got := q.Finish(first); !slices.Equal(got, []string{"a", "b"}) || !q.NeedsRequest() {
		t.Fatalf("the first response serves %v, want a and b, and then another request", got)
	}
	second := q.Start(1, 5)
	if got := q.Finish(first); got != nil {
		t.Errorf("a repeated response serves %v", got)
	}
	if got := q.Finish(second); !slices.Equal(got, []string{"late"}) || q.NeedsRequest() {
		t.Errorf("the second response serves %v, want the late reader, and then no request", got)
	}
}

func TestResponseToAnEndedRequestServesNoReader(t *testing.T) {
	var q Queue[string]
	q.Add("a")
	ended := q.Start(1, 5)
	q.Add("b")
	if q.IsOutdated(1, 5) || !q.IsOutdated(1, 6) || !q.IsOutdated(-1, 5) {
		t.Error("only another epoch or leader should outdate the request")
	}
	if got := q.Clear(); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("Clear returns %v, want a and b", got)
	}
	q.Add("c")
	q.Start(1, 5)
	if got := q.Finish(ended); got != nil {
		t.Errorf("the response serves %v", got)
	}
}
