package replica

import (
	"maps"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
)

// groups is the coordinator of consumer groups, while this member leads, and what waits for it.
//
// The coordinator goes ahead of the log: it decides at once, and what it notes is written in batches, one at a time. An answer
// that rests on a note leaves once that is committed. If notes cannot be written, their groups go back to what is committed. If
// the lead is lost, the coordinator is given up, with all that it had decided; the next one begins with what is committed.
type groups struct {
	coordinator *group.Coordinator // nil: this member does not coordinate
	epoch       raft.Epoch         // in which it leads
	open        map[raft.RequestID]group.Request
	fetches     map[raft.RequestID]group.Fetch // that wait for the proof that nobody else leads

	gathered []record.Note  // for the next batch
	settled  []group.Answer // that wait for it
	writing  bool           // a batch is on its way
	noted    []record.Note  // what it says that is new
	written  []group.Answer // that wait for it
	outcome  *raft.ErrorCode
	repeat   bool // all notes, with the next batch
}

func newGroups() groups {
	return groups{open: map[raft.RequestID]group.Request{}, fetches: map[raft.RequestID]group.Fetch{}}
}

// askGroup hands a request to the coordinator.
func (r *Replica) askGroup(e Group) {
	g := &r.groups
	r.keepCoordinator()
	if g.coordinator == nil {
		r.answer(e.ID, group.Refuse(e.Request, group.NotCoordinator))
		return
	}
	if fetch, ok := e.Request.(group.Fetch); ok {
		g.fetches[e.ID] = fetch
		r.feed(raft.Barrier{ID: e.ID})
		return
	}
	g.open[e.ID] = e.Request
	r.decided(g.coordinator.Step(r.now, r.cfg.Wall(), e.ID, e.Request))
}

// fetchGroup completes a Fetch once it is known whether somebody else leads.
func (r *Replica) fetchGroup(id raft.RequestID, asked group.Fetch, b raft.BarrierResult) {
	g := &r.groups
	delete(g.fetches, id)
	if b.Error != raft.NoError || g.coordinator == nil {
		r.answer(id, group.Refuse(asked, group.NotCoordinator))
		return
	}
	r.answer(id, g.coordinator.Fetched(asked, r.notes.Value))
}

// decided takes over what came of a step of the coordinator.
func (r *Replica) decided(out group.Output) {
	g := &r.groups
	g.gathered = append(g.gathered, out.Records...)
	for _, a := range out.Answers {
		switch {
		case a.AfterCommit && len(g.gathered) > 0:
			g.settled = append(g.settled, a)
		case a.AfterCommit && g.writing:
			g.written = append(g.written, a)
		default:
			r.answerGroup(a)
		}
	}
}

func (r *Replica) answerGroup(a group.Answer) {
	delete(r.groups.open, a.ID)
	r.answer(a.ID, a.Response)
}

// refuseGroups sends those away who wait for these answers.
func (r *Replica) refuseGroups(answers []group.Answer) {
	for _, a := range answers {
		a.Response = group.Refuse(r.groups.open[a.ID], group.NotCoordinator)
		r.answerGroup(a)
	}
}

// keepGroups does at the end of each Step what is due.
func (r *Replica) keepGroups() {
	g := &r.groups
	for r.out.Fatal == nil {
		r.keepCoordinator()
		if g.outcome != nil {
			r.notesWritten(*g.outcome)
			continue
		}
		if g.coordinator != nil && g.coordinator.Deadline() <= r.now {
			r.decided(g.coordinator.Tick(r.now, r.cfg.Wall()))
		}
		g.repeat = g.repeat && r.mayNote()
		if g.writing || len(g.gathered) == 0 && !g.repeat {
			return
		}
		notes := g.gathered
		if g.repeat {
			// Nothing is on its way, and this epoch is committed: what is known are the newest notes of all.
			notes = slices.Concat([]record.Note{{Key: []byte(state.AllFollow), Value: []byte{}}}, r.notes.All(), notes)
			g.repeat = false
		}
		g.writing, g.noted, g.written = true, g.gathered, g.settled
		g.gathered, g.settled = nil, nil
		r.writeNotes(newest(notes), func(code raft.ErrorCode) { g.outcome = &code })
	}
}

// mayNote reports whether this member leads, and knows what is committed, where there are groups.
func (r *Replica) mayNote() bool { return r.leads && r.epochCommitted && r.cfg.Groups.Retention > 0 }

// Groups tells how things stand with consumer groups.
func (r *Replica) Groups() GroupStatus {
	s := GroupStatus{NotesComplete: r.notes.Complete(), NoteBytes: r.notes.Bytes()}
	if c := r.groups.coordinator; c != nil {
		s.Coordinates, s.Groups = true, c.Len()
	}
	return s
}

// GroupStatus is how things stand with consumer groups.
type GroupStatus struct {
	Coordinates   bool // this member is their coordinator; else it counts none
	Groups        int
	NotesComplete bool // no committed offset can be missing here
	NoteBytes     int
}

// keepCoordinator sees to it that there is a coordinator if, and only if, this member leads and knows what was before.
func (r *Replica) keepCoordinator() {
	g := &r.groups
	leads := r.mayNote() && r.notes.Complete()
	if g.coordinator != nil && (!leads || g.epoch != r.epoch) {
		r.dropCoordinator()
	}
	if g.coordinator == nil && leads && !g.writing {
		g.epoch = r.epoch
		options := r.cfg.Groups
		options.Epoch = r.epoch
		g.coordinator = group.New(options, r.now, r.cfg.Wall(), r.notes.All())
	}
}

// dropCoordinator forgets what is not in the log. Whoever waits is sent to the next coordinator, but for those whose notes are
// on their way: they may be committed all the same.
func (r *Replica) dropCoordinator() {
	g := &r.groups
	g.coordinator, g.gathered, g.settled = nil, nil, nil
	for _, id := range slices.Sorted(maps.Keys(g.open)) {
		if !slices.ContainsFunc(g.written, func(a group.Answer) bool { return a.ID == id }) {
			r.refuseGroups([]group.Answer{{ID: id}})
		}
	}
}

// notesWritten completes what waited for a batch of notes.
func (r *Replica) notesWritten(code raft.ErrorCode) {
	g := &r.groups
	answers, notes := g.written, g.noted
	g.outcome, g.writing, g.noted, g.written = nil, false, nil, nil
	if code == raft.NoError {
		for _, a := range answers {
			r.answerGroup(a)
		}
		return
	}
	if code == raft.RecordBatchTooLarge && ofOneGroup(notes) {
		for _, a := range answers {
			r.answerGroup(group.Answer{ID: a.ID, Response: group.RefuseTooLarge(g.open[a.ID])})
		}
	} else {
		r.refuseGroups(answers)
	}
	switch {
	case g.coordinator == nil:
	case code == raft.NotLeaderOrFollower: // the notes may be in the log all the same
		r.dropCoordinator()
	default:
		notes = slices.Concat(notes, g.gathered) // those that came since may rest on the others
		r.refuseGroups(g.settled)
		g.gathered, g.settled = nil, nil
		r.decided(g.coordinator.Revert(r.now, r.cfg.Wall(), notes, r.notes.Value))
	}
}

// ofOneGroup reports whether all these notes are of one group. Else it is not known which one is too large, and whoever asks again
// has a batch of its own soon.
func ofOneGroup(notes []record.Note) bool {
	return !slices.ContainsFunc(notes, func(n record.Note) bool { return group.Of(n) != group.Of(notes[0]) })
}
