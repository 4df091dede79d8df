package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

const (
	spareVoters      = 2 // members that start as observers, and may become voters
	permanentMembers = 3 // these are never scaled down, because a standby needs a third member
)

func (m *worldMember) onlyObserves() bool { return slices.Contains(m.Properties, "observer.only=true") }

// present returns the members that are not scaled down.
func (s *worldQuorum) present() []*worldMember {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *worldMember) bool { return m.absent.Load() })
}

// prepareScaling lets the spare voters vote, and leaves some members to a later scale-up.
func (c *clientWorld) prepareScaling() {
	for _, m := range c.members {
		for _, other := range c.members {
			m.Bootstrap = append(m.Bootstrap, other.at(peersPort))
		}
	}

	for i, m := range c.members[len(c.Voters):] {
		if i < spareVoters {
			m.Properties = nil
		}
		c.faulty[m] = c.rng.IntN(3) == 0
		m.absent.Store(c.faulty[m])
	}
}

// changeMembersUntil adds and removes voters and observers, one at a time.
func (c *clientWorld) changeMembersUntil(end time.Time) {
	if time.Now().After(end) {
		return
	}
	next := func() { c.after(drawDuration(c.rng, 0, 3*time.Second), func() { c.changeMembersUntil(end) }) }
	m := pick(c.world, c.members)
	if atLeader, leader := c.rng.IntN(4) == 0, c.newestLeader(); atLeader && leader != nil {
		m = leader
	}

	switch {
	case m.absent.Load():
		c.logf("%v is scaled up", m)
		m.Start()
		m.absent.Store(false)
		c.faulty[m] = false
	case c.faulty[m]:
	case m.onlyObserves():
		c.scaleDown(m)
	default:
		c.toggleVoter(m, next)
		return
	}
	next()
}

func (c *clientWorld) scaleDown(m *worldMember) {
	if m.ID < permanentMembers || c.faulty[m] {
		return
	}

	c.logf("%v is scaled down", m)
	c.faulty[m] = true
	m.Signal()
	c.after(drawDuration(c.rng, 0, 5*time.Second), func() {
		m.end(true)
		m.absent.Store(true)
	})
}

// toggleVoter adds a member to the voters, or removes it and scales it down. The faults go on
// meanwhile. It calls done when the request has ended.
func (c *clientWorld) toggleVoter(m *worldMember, done func()) {
	v := m.process.view.Load()
	removes := v != nil && v.IsVoter
	result := make(chan error, 1)
	go func() { result <- c.changeVoter(m, removes) }()

	var poll func()
	poll = func() {
		if len(result) == 0 {
			c.after(0, poll)
			return
		}

		err := <-result
		c.logf("the voter change of %v has ended; a removal: %t; error: %v", m, removes, err)
		c.votersUnknown = c.votersUnknown || errors.Is(err, client.ErrUnsettled)
		if err == nil && removes && !c.votersUnknown {
			c.scaleDown(m)
		}
		done()
	}
	poll()
}

func (c *clientWorld) changeVoter(m *worldMember, removes bool) (err error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()

	operator := &client.Client{Dial: c.net.Dial, GetSecurity: c.operator.Load}
	voter := client.Voter{NodeID: int32(m.ID)}
	if removes {
		_, err = operator.RemoveVoter(ctx, m.Bootstrap, voter, false, nil)
	} else {
		_, err = operator.AddVoter(ctx, m.Bootstrap, voter, nil)
	}
	return err
}
