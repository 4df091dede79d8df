package transport

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"
)

func TestWindow(t *testing.T) {
	for name, c := range map[string]struct {
		path     path
		linkRate float64
		want     int
	}{
		"a slow link":                      {path: path{segment: 1448}, linkRate: 1e6, want: minWindow},
		"200 Mbit/s in one zone":           {path: path{segment: 1448}, linkRate: 25e6, want: 200_000},
		"a distant receiver":               {path: path{roundTrip: 121 * time.Millisecond, segment: 1448}, linkRate: 25e6, want: 6_250_000},
		"jumbo frames on a slow link":      {path: path{segment: 8949}, linkRate: 1e6, want: 4 * 8949},
		"a system that describes no paths": {linkRate: 1e6, want: minWindow},
	} {
		if got := c.path.window(c.linkRate); got != c.want {
			t.Errorf("%s: the window is %d bytes, want %d", name, got, c.want)
		}
	}
}

// sendOnSlowLink responds to a new client with a section, as if the scheduler had found the link slow.
func sendOnSlowLink(t *testing.T, section *testSection, done *atomic.Int32) (read func() string, hangUp func()) {
	t.Helper()
	pacing := Pacing{Yield: func() float64 { return 1e6 }, Done: func() { done.Add(1) }}
	s := &Server{Limits: Limits{InFlight: 1, FrameBytes: 8 << 20}, Handle: func(in *Inbound) error {
		in.ReplyPaced(pieces(int(section.Size())), section, pacing)
		return nil
	}}
	c := dial(t, serve(t, s))
	_, _ = c.Write(frame("request"))
	time.Sleep(300 * time.Millisecond) // the window fills, and the sender stops polling it
	return func() string { return readFrame(t, c) }, func() { _ = c.Close() }
}

func TestWindowedResponseArrivesWholeAfterAStall(t *testing.T) {
	content, kinds, _ := sections(t, 3<<20)
	for name, section := range kinds {
		t.Run(name, func(t *testing.T) {
			var done atomic.Int32
			read, _ := sendOnSlowLink(t, section, &done)
			if got := read(); got != "head"+string(content)+"tail" {
				t.Errorf("the response has %d bytes, and differs from the %d that were sent", len(got), len(content)+8)
			}
			await(t, "the turn has ended", func() bool { return done.Load() == 1 })
		})
	}
}

func TestWindowedResponseEndsWhenItsReceiverHangsUp(t *testing.T) {
	_, kinds, _ := sections(t, 7<<20)
	for name, section := range kinds {
		t.Run(name, func(t *testing.T) {
			var done atomic.Int32
			_, hangUp := sendOnSlowLink(t, section, &done)
			hangUp()
			await(t, "the turn has ended", func() bool { return done.Load() == 1 && section.closed.Load() == 1 })
		})
	}
}

func TestWindowedResponseToAFrozenReceiverTimesOut(t *testing.T) {
	const size = 32 << 20
	_, kinds, _ := sections(t, size)
	for name, section := range kinds {
		t.Run(name, func(t *testing.T) {
			why := make(chan error, 1)
			pacing := Pacing{Yield: func() float64 { return 1e6 }, Done: func() {}}
			s := &Server{
				Limits: Limits{InFlight: 1, Write: time.Millisecond},
				Handle: func(in *Inbound) error {
					in.ReplyPaced(pieces(size), section, pacing)
					return nil
				},
				Closed: func(_ *Conn, err error) { why <- err },
			}
			_, _ = dial(t, serve(t, s)).Write(frame("request"))
			if err := <-why; !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("closed for %v, want os.ErrDeadlineExceeded", err)
			}
		})
	}
}
