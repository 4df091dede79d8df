package plan

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func watched(o *Observation) { o.Memory.HealthyRevisions = []string{newRevision} }

// untilRuns reconciles until a member runs the wanted revision.
func (m *model) untilRuns(id int32) {
	m.until("an updated member", func(Step) bool { return m.pods[id] != nil && m.pods[id].Revision == m.revision && m.pods[id].Running })
}

func TestOnlyARevisionThatMayHaveFailedIsRefused(t *testing.T) {
	pass := func(m *model, seconds int) {
		for range seconds {
			m.reconcile(everything)
		}
	}
	operatorDown := func(m *model) {
		for range 90 {
			m.tick()
		}
	}
	cut := func(m *model, id int32, seconds int) {
		m.untilRuns(id)
		m.cutOff(id)
		pass(m, seconds)
	}
	for name, c := range map[string]struct {
		before  func(*model) // runs between the canary's start and the outage
		refused bool
	}{
		"the canary is healthy":               {before: func(m *model) { pass(m, 2) }},
		"a voter is healthy too":              {before: func(m *model) { m.untilRuns(2) }},
		"the canary was unready for 50 s":     {before: func(m *model) { cut(m, 1000, 50) }},
		"the canary was unready for a minute": {refused: true, before: func(m *model) { cut(m, 1000, 65) }},
		"a voter was, beside a good canary":   {refused: true, before: func(m *model) { cut(m, 2, 65) }},
		"the canary has crashed":              {refused: true, before: func(m *model) { m.crash(m.pods[1000]) }},
		"it has crashed between reconciles":   {refused: true, before: func(m *model) { m.pods[1000].Restarts++ }},
		"the status has lost the record":      {refused: true, before: func(m *model) { m.memory.HealthyRevisions = nil }},
		"the status was lost":                 {refused: true, before: func(m *model) { m.memory = Memory{} }},
		"the update has been stalled for days": {refused: true, before: func(m *model) {
			cut(m, 1000, 1)
			m.now = m.now.Add(72 * time.Hour)
			m.until("a stall", stalled)
		}},
		"a voter was ready but behind": {refused: true, before: func(m *model) {
			m.untilRuns(2)
			pass(m, 1)
			m.want.Paused, m.pods[2].staleUntil = true, m.now.Add(66*time.Second)
			cut(m, 2, 65)
			m.want.Paused = false
		}},
		"a failed voter has a new Pod": {refused: true, before: func(m *model) {
			cut(m, 2, 65)
			delete(m.cut, 2)
			m.kill(2)
			pass(m, 6)
		}},
		"the canary failed while the operator was down": {refused: true, before: func(m *model) {
			m.cutOff(1000)
			operatorDown(m)
			m.separates = func(*modelPod) bool { return true }
			operatorDown(m)
		}},
		"the operator has missed only the outage": {before: func(m *model) {
			operatorDown(m)
			m.separates = func(*modelPod) bool { return true }
			operatorDown(m)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(3, 1, t.Fatalf)
			m.plan = Next
			m.settle(300)
			m.revision = "r2"
			m.untilRuns(1000)
			c.before(m)
			m.separates = func(p *modelPod) bool { return p.Revision != "r2" }
			pass(m, 90)
			if refused := m.outage.restarts == 0; refused != c.refused {
				t.Fatalf("refused: %t, want %t\n%s", refused, c.refused, m)
			}
			if c.refused {
				if s := Next(m.observe()); !strings.Contains(s.Message, "may have failed") || !slices.Contains(m.memory.TriedRevisions, "r2") {
					t.Fatalf("got %q and the tried revisions %v", s.Message, m.memory.TriedRevisions)
				}
				m.want.RestartedAt = m.now
				m.until("the override", func(s Step) bool { return strings.Contains(s.Message, "overrides the refusal") })
			}
			m.settle(600)
		})
	}
}
