package raft

import (
	"fmt"
	"slices"
)

// logHistory is the shape of a log: its bounds, and which epoch wrote which offsets. It finds where
// two logs diverge.
type logHistory struct {
	start, end int64
	// epochs holds each epoch with its first offset, in ascending order. The last epoch may still be
	// empty, because a leader starts its epoch before it writes the first record.
	epochs           []OffsetAndEpoch
	latest, earliest *OffsetAndEpoch // the newest and the oldest snapshot, not counting the bootstrap checkpoint
}

func newLogHistory(l LogState) (logHistory, error) {
	h := logHistory{start: l.Start, end: l.End, epochs: slices.Clone(l.Epochs), latest: l.Snapshot, earliest: l.Earliest}
	if l.Start < 0 || l.End < l.Start {
		return h, fmt.Errorf("log: start %d and end %d are not a valid range", l.Start, l.End)
	}
	if h.latest == nil && h.start > 0 {
		return h, fmt.Errorf("log: starts at %d but there is no snapshot", l.Start)
	}
	if h.earliest == nil {
		h.earliest = h.latest
	}
	if h.start > 0 {
		// The segments may begin earlier, but the log must start where a snapshot ends: only a snapshot tells
		// the epoch of the record before the start.
		h.start = max(h.start, h.earliest.Offset)
	}
	if h.latest != nil && h.latest.Offset > h.end {
		return h, fmt.Errorf("log: ends at %d, before the snapshot of offset %d", l.End, h.latest.Offset)
	}
	for i, e := range h.epochs {
		if e.Offset > h.end || i > 0 && (e.Epoch <= h.epochs[i-1].Epoch || e.Offset <= h.epochs[i-1].Offset) {
			return h, fmt.Errorf("log: epoch %d at offset %d is out of order or beyond the end %d", e.Epoch, e.Offset, h.end)
		}
	}
	return h, nil
}

// lastEpoch returns the newest epoch of the log, or of the snapshot if the log is empty, or 0.
func (h *logHistory) lastEpoch() Epoch {
	if len(h.epochs) > 0 {
		return h.epochs[len(h.epochs)-1].Epoch
	}
	if h.latest != nil {
		return h.latest.Epoch
	}
	return 0
}

// position returns the log's end, as Vote and Fetch requests report it.
func (h *logHistory) position() OffsetAndEpoch {
	return OffsetAndEpoch{Offset: h.end, Epoch: h.lastEpoch()}
}

// assign records that an epoch begins at the given offset. It drops entries with a later epoch or
// offset, which a truncation can leave behind.
func (h *logHistory) assign(epoch Epoch, start int64) {
	if n := len(h.epochs); n > 0 && h.epochs[n-1].Epoch == epoch && h.epochs[n-1].Offset <= start {
		return
	}
	for n := len(h.epochs); n > 0 && (h.epochs[n-1].Epoch >= epoch || h.epochs[n-1].Offset >= start); n-- {
		h.epochs = h.epochs[:n-1]
	}
	h.epochs = append(h.epochs, OffsetAndEpoch{Offset: start, Epoch: epoch})
}

// truncate cuts the log at the given offset. It also drops an epoch that starts exactly there, such as
// that of a leader that never wrote a record.
func (h *logHistory) truncate(end int64) {
	h.end = min(h.end, end)
	for n := len(h.epochs); n > 0 && h.epochs[n-1].Offset >= end; n-- {
		h.epochs = h.epochs[:n-1]
	}
}

// startOf returns the first offset of exactly that epoch.
func (h *logHistory) startOf(epoch Epoch) (int64, bool) {
	for i := len(h.epochs) - 1; i >= 0 && h.epochs[i].Epoch >= epoch; i-- {
		if h.epochs[i].Epoch == epoch {
			return h.epochs[i].Offset, true
		}
	}
	return 0, false
}

// at returns the epoch of the record at offset.
func (h *logHistory) at(offset int64) (Epoch, bool) {
	if offset < h.start || offset >= h.end {
		return 0, false
	}
	for _, e := range slices.Backward(h.epochs) {
		if e.Offset <= offset {
			return e.Epoch, true
		}
	}
	return 0, false
}

// epochBefore returns the epoch of the record at offset-1. The offset must be within the log or at its
// end.
func (h *logHistory) epochBefore(offset int64) Epoch {
	if epoch, ok := h.at(offset - 1); ok {
		return epoch
	}
	if offset == h.start && h.earliest != nil {
		return h.earliest.Epoch
	}
	return 0
}

// endOf returns the largest epoch not above the given one, and where it ends. For an epoch above all
// known ones it returns the end of the log.
func (h *logHistory) endOf(epoch Epoch) OffsetAndEpoch {
	n := len(h.epochs)
	if n == 0 || epoch >= h.epochs[n-1].Epoch {
		return h.position()
	}
	if epoch < h.epochs[0].Epoch {
		return OffsetAndEpoch{Offset: h.epochs[0].Offset, Epoch: epoch}
	}
	for i := n - 2; ; i-- {
		if h.epochs[i].Epoch <= epoch {
			return OffsetAndEpoch{Offset: h.epochs[i+1].Offset, Epoch: h.epochs[i].Epoch}
		}
	}
}

// validate compares a follower's position with this log. It returns the point at which the logs
// diverge, or the snapshot that the follower must download. Both are nil if the follower's log is a
// prefix of this one.
func (h *logHistory) validate(offset int64, epoch Epoch) (diverging, snapshot *OffsetAndEpoch) {
	switch {
	// An empty replica catches up faster from a snapshot. LearnSnapshot also relies on this case to find the
	// newest snapshot.
	case offset == 0 && h.latest != nil:
		return nil, h.latest
	case h.start == 0 && offset == 0:
		return nil, nil
	}
	// Only a log that no longer starts at 0 needs to send a snapshot; a complete log can be compared with
	// any position. Kafka sends one even then, if the follower's last epoch is older than the snapshot's.
	if s := h.earliest; h.start > 0 {
		endsBeforeStart := offset < h.start || epoch < s.Epoch
		divergesAtStart := offset == h.start && epoch != s.Epoch
		if endsBeforeStart || divergesAtStart {
			return nil, h.latest
		}
	}
	end := h.endOf(epoch)
	if s := h.earliest; s != nil && end.Offset == s.Offset && end.Epoch == epoch {
		end = *s
	}
	if end.Epoch != epoch || end.Offset < offset {
		return &end, nil
	}
	return nil, nil
}

// cut returns where a follower truncates when the leader reports a divergence. d is the end, in the
// leader's log, of the newest epoch not above the follower's last epoch. Several rounds may be needed;
// each lowers the follower's end or last epoch.
func (h *logHistory) cut(d OffsetAndEpoch) int64 {
	if d.Epoch == 0 {
		return min(d.Offset, h.end)
	}
	own := h.endOf(d.Epoch)
	if own.Epoch == d.Epoch {
		return min(own.Offset, d.Offset)
	}
	return own.Offset
}
