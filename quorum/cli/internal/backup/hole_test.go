package backup

import (
	"testing"
	"time"
)

func TestATimeBetweenTwoChainsIsCoveredOnlyIfNothingChanged(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		// hibernate returns a time in the middle of the stop.
		hibernate := func(beforeStop, afterStart func()) time.Time {
			b := w.startBackup().current()
			w.putEverySecond(2)
			must(w, b.sigterm())
			beforeStop()
			w.q.Members[0].Stop()
			time.Sleep(4 * time.Minute)
			w.q.Members[0].Start()
			w.q.Leader()
			afterStart()
			must(w, w.startBackup().current().sigterm())
			return time.Now().Add(-2 * time.Minute)
		}
		nothing, write := func() {}, func() { w.put("without", "a backup") }

		during := hibernate(nothing, nothing)
		if result, _ := w.restore(Request{ToTime: during}); result.Offset != w.end() {
			w.Errorf("restored %+v, want offset %d", result, w.end())
		}
		during = hibernate(nothing, func() {
			write()
			time.Sleep(10 * time.Second)
		})
		last := w.appends[len(w.appends)-1]
		w.restore(Request{ToTime: during})
		w.refused(Request{ToTime: last.sent.Add(time.Second)}, "does not cover")

		w.refused(Request{ToTime: hibernate(write, nothing)}, "does not cover")
	})
}
