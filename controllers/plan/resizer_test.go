package plan

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file models external-resizer, after its expand_and_recover.go and resize_status.go.

// driverError is how external-resizer classifies a gRPC code.
type driverError string

const (
	infeasibleError driverError = "infeasible" // InvalidArgument, OutOfRange or NotFound
	uncertainError  driverError = "uncertain"  // such as DeadlineExceeded or ResourceExhausted; the PVC does not show it
	finalError      driverError = "final"      // any other code, such as Internal
)

// storageDriver expands volumes. The zero value grants every size.
type storageDriver struct {
	absent  bool
	sizeMax int64
	refusal driverError // for a larger size
}

func (m *model) requestSize(c *modelClaim, size int64) {
	if size <= c.Volume {
		m.fail("the API server rejects the size %s for PVC %s, which has %s", SizeText(size), c.Name, SizeText(c.Volume))
	}
	c.Asked = size
}

// rememberExpansions does what status.members does.
func (m *model) rememberExpansions(o Observation) {
	for _, c := range m.claims {
		c.Resize.Since = ExpansionSince(o, c.Name)
	}
}

func (m *model) expandVolumes() {
	for _, c := range m.claims {
		if m.driver.absent || !c.expanding() {
			continue
		}
		r := &c.Resize
		mayBeRunning := r.Begun && !r.failed()
		switch {
		case r.AtNode: // the kubelet finishes it
			c.Volume, c.full = c.allocated, false
			*r = Resize{Since: r.Since}
		case c.allocated != c.Asked && !mayBeRunning: // a new size clears the errors
			c.allocated = c.Asked
			*r = Resize{Since: r.Since, Begun: true}
		case m.driver.refusal == "" || c.allocated <= m.driver.sizeMax:
			*r = Resize{Since: r.Since, Begun: true, AtNode: true}
		case m.driver.refusal != uncertainError:
			r.Problem, r.GaveUp = "quota exceeded", m.driver.refusal == infeasibleError
		}
	}
}

func TestARefusedExpansionWithEveryDriver(t *testing.T) {
	for refusal, patience := range map[driverError]time.Duration{infeasibleError: 0, finalError: time.Minute, uncertainError: 2 * time.Minute} {
		refused := func(t *testing.T) *model {
			t.Helper()
			m := newModel(3, 1, t.Fatalf)
			m.plan = Next
			m.want.Size, m.want.MemberTimeout = gi, 2*time.Minute
			m.settle(300)
			m.want.Size, m.driver = 9*gi, storageDriver{sizeMax: 4 * gi, refusal: refusal}
			due := m.now.Add(patience)
			if s := m.until("a stall", stalled); s.Reason != v1alpha1.ReasonVolumeNotGrown || m.now.Sub(due).Abs() > 5*time.Second {
				t.Fatalf("got %s at %s, want VolumeNotGrown at %s", s.Reason, m.now, due)
			}
			m.unattended(300)
			return m
		}
		t.Run(string(refusal)+"/a revert ends the stall", func(t *testing.T) {
			m := refused(t)
			m.want.Size = gi
			if s, size := m.reconcile(everything), ClaimSize(m.observe()); !finished(s) || size != gi {
				t.Errorf("got %s, and %s for a new PVC; want UpToDate and 1Gi", s.Reason, SizeText(size))
			}
		})
		t.Run(string(refusal)+"/it hides no missing voter", func(t *testing.T) {
			m := refused(t)
			m.noRoom = map[int32]bool{2: true}
			m.kill(2)
			m.untilReason(v1alpha1.ReasonMemberNotReady)
		})
		if refusal == uncertainError { // the resizer keeps asking for the first size
			continue
		}
		t.Run(string(refusal)+"/a smaller size gets a new timeout", func(t *testing.T) {
			m := refused(t)
			m.want.Size = 2 * gi
			if s := m.until("the end", func(s Step) bool { return s.Stalled || finished(s) }); s.Stalled || m.claimOf(0).Volume != 2*gi {
				t.Errorf("got %s: %s, and a volume of %s", s.Reason, s.Message, SizeText(m.claimOf(0).Volume))
			}
		})
	}
}
