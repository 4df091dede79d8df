package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// rules choose a restore point. They run in this order, do no I/O, and either narrow the selection or refuse the request.
// None falls back to an older state than the one requested.
var rules = []struct {
	when  func(Request) bool
	apply func(*selection) error
}{
	// Which histories count?
	{always, refuseEmptyLocation},
	{Request.named, keepNamed},
	{Request.unattended, skipForeign},
	{Request.unnamed, skipEmptyOrigins},
	{always, refuseUnrelatedHistories},

	// Which points match?
	{Request.latest, refuseRollback},
	{Request.latest, takeFurthest},
	{Request.byTime, takeMarks},
	{Request.byTime, takeAcrossHole},
	{Request.byTime, refuseUncoveredTime},
	{Request.byOffset, takeOffset},
	{always, preferNewest},

	// Can the best one be trusted?
	{always, refuseContradiction},
	{always, keepSameState},
	{always, refuseHidden},
	{always, keepConfirmed},
}

func always(Request) bool { return true }

// selection is what the rules have kept so far.
type selection struct {
	facts
	kept   []*History
	points []Point
}

func (s *selection) chains() []*Chain { return chainsOf(s.kept, s.request) }

// decide applies the rules.
func decide(f facts) ([]Point, error) {
	s := &selection{facts: f, kept: f.histories}
	for _, rule := range rules {
		if !rule.when(f.request) {
			continue
		}
		if err := rule.apply(s); err != nil {
			return nil, cmp.Or(refuseHidden(s), err) // a folder that cannot be listed is the likelier cause
		}
	}
	return s.points, nil
}

func refuseEmptyLocation(s *selection) error {
	switch {
	case s.objects == 0:
		return ErrEmpty
	case len(s.histories) == 0:
		return fmt.Errorf("the location holds no complete backup, only objects such as %s: check the URL", s.example) // the operator matches this text
	default:
		return nil
	}
}

func keepNamed(s *selection) error {
	s.kept = withNames(s.kept, s.request)
	if len(s.kept) == 0 {
		return notFound(strings.Trim(s.request.History+"/"+s.request.Chain, "/"), s.histories)
	}
	return nil
}

// withNames returns the histories that have a chain which the request's names allow.
func withNames(histories []*History, r Request) []*History {
	return slices.DeleteFunc(slices.Clone(histories), func(h *History) bool { return len(chainsOf([]*History{h}, r)) == 0 })
}

func chainsOf(histories []*History, r Request) (chains []*Chain) {
	for _, h := range histories {
		for _, c := range h.Chains {
			if r.allowsHistory(h.Name) && r.allowsChain(c.Name) {
				chains = append(chains, c)
			}
		}
	}
	return chains
}

func skipForeign(s *selection) error {
	s.kept = withoutForeign(s.kept, s.request.owner)
	return nil
}

// withoutForeign returns the histories except those of another owner and another origin. A history of another owner with the
// same origin stays, because a clone under another name can be the successor. If the owner has no history, all of them stay.
func withoutForeign(histories []*History, owner string) []*History {
	own := map[string]bool{}
	for _, h := range histories {
		if h.Owner == owner {
			own[h.Origin] = true
		}
	}
	if len(own) == 0 {
		return histories
	}
	return slices.DeleteFunc(slices.Clone(histories), func(h *History) bool { return h.Origin != "" && !own[h.Origin] })
}

// skipEmptyOrigins drops each origin that has no records, such as a quorum that was recreated empty by mistake, but keeps the
// last origin that remains. Without an owner, it drops none while the newest is empty: that quorum may be the one that is meant.
func skipEmptyOrigins(s *selection) error {
	newest := s.kept[len(s.kept)-1]
	if s.request.owner == "" && s.emptyOrigins[newest.Origin] {
		return nil
	}
	for _, h := range slices.Clone(s.kept) {
		others := slices.DeleteFunc(slices.Clone(s.kept), func(other *History) bool { return other.Origin == h.Origin })
		if s.emptyOrigins[h.Origin] && len(others) > 0 {
			s.kept = others
		}
	}
	return nil
}

// refuseUnrelatedHistories accepts several histories only if each continues the one before.
func refuseUnrelatedHistories(s *selection) error {
	for i, h := range s.kept {
		for _, earlier := range s.kept[:i] {
			switch {
			case !h.relatedTo(earlier):
				return ambiguous("the location holds unrelated histories, so name one: %s; if one is not needed, "+
					"remove it with quorum backup delete URL --history NAME", describe(earlier, h))
			case h.Span().From.Before(earlier.Span().To):
				return ambiguous("two histories were written at the same time, so name one: %s", describe(earlier, h))
			}
		}
	}
	return nil
}

// relatedTo reports whether two histories have the same origin. If one has no readable manifest, as after a lifecycle rule
// has archived it, the names decide: h has the same cluster id, or it starts past the offset jump of a restore.
func (h *History) relatedTo(earlier *History) bool {
	if h.Origin != "" && earlier.Origin != "" {
		return h.Origin == earlier.Origin
	}
	end := earlier.Chains[len(earlier.Chains)-1].ToOffset
	return h.clusterID() == earlier.clusterID() || h.Chains[0].FromOffset >= record.JumpTarget(end)
}

// refuseRollback refuses if the chain with the most records is not the last one that was written.
func refuseRollback(s *selection) error {
	top := furthest(s.chains())
	for _, c := range s.chains() {
		later := c.From.After(top.To) && !c.fromWrongClock(s.now)
		if later && c.end() != top.end() {
			return ambiguous("the quorum was rolled back, so name a time, an offset or a chain: %s ends at offset %d at %s, "+
				"but the later %s ends at offset %d", top.path(), top.ToOffset, FormatTime(top.To), c.path(), c.ToOffset)
		}
	}
	return nil
}

// furthest returns the chain whose log ends last.
func furthest(chains []*Chain) *Chain {
	return slices.MaxFunc(chains, func(a, b *Chain) int { return cmp.Or(a.end().Compare(b.end()), a.To.Compare(b.To)) })
}

// takeFurthest takes the ends of the intact chains that reach furthest.
func takeFurthest(s *selection) error {
	top := furthest(s.chains())
	for _, c := range s.chains() {
		if p := s.offers[c].point; p != nil && c.end() == top.end() {
			s.points = append(s.points, *p)
		}
	}
	if len(s.points) == 0 {
		return s.offers[top].unreadable
	}
	return nil
}

// takeMarks takes each chain's last mark at or shortly before the time. If a chain cannot be read, it does not settle for one
// that ended before the time, because the unreadable chain may have a closer mark.
func takeMarks(s *selection) error {
	unreadable := s.unreadable()
	for _, c := range s.chains() {
		o := s.offers[c]
		hasMark := o.point != nil && !o.acrossHole
		mayBeOutdated := unreadable != nil && c.To.Before(s.request.ToTime)
		if hasMark && !mayBeOutdated {
			s.points = append(s.points, *o.point)
		}
	}
	if len(s.points) == 0 {
		return unreadable
	}
	return nil
}

// unreadable returns the error of the newest chain that may have a point, but cannot be read.
func (s *selection) unreadable() (err error) {
	for _, c := range s.chains() {
		err = cmp.Or(s.offers[c].unreadable, err)
	}
	return err
}

// takeAcrossHole takes the last point before a time that no chain covers, if nothing changed in between.
func takeAcrossHole(s *selection) error {
	for _, c := range s.chains() {
		if o := s.offers[c]; o.acrossHole && len(s.points) == 0 {
			s.points = []Point{*o.point}
		}
	}
	return nil
}

func refuseUncoveredTime(s *selection) error {
	if len(s.points) > 0 {
		return nil
	}
	var before, after []time.Time
	for _, c := range s.chains() {
		if t := s.offers[c].before; !t.IsZero() {
			before = append(before, t)
		}
		if t := s.offers[c].after; !t.IsZero() {
			after = append(after, t)
		}
	}
	var nearest []string
	if len(before) > 0 {
		nearest = append(nearest, FormatTime(slices.MaxFunc(before, time.Time.Compare)))
	}
	if len(after) > 0 {
		nearest = append(nearest, FormatTime(slices.MinFunc(after, time.Time.Compare)))
	}
	return fmt.Errorf("the backup does not cover %s; nearest covered: %s", FormatTime(s.request.ToTime), strings.Join(nearest, " and "))
}

// takeOffset takes the offset from each chain in which a batch ends there.
func takeOffset(s *selection) error {
	var ranges []string
	for _, c := range s.chains() {
		ranges = append(ranges, fmt.Sprintf("%d to %d", c.FromOffset, c.ToOffset))
		switch o := s.offers[c]; {
		case o.inside != nil:
			return fmt.Errorf("offset %d is inside a batch of %s: restore to offset %d or %d", s.request.ToOffset, c.path(), o.inside.base, o.inside.end)
		case o.point != nil:
			s.points = append(s.points, *o.point)
		}
	}
	if len(s.points) > 0 {
		return nil
	}
	uncovered := fmt.Errorf("the backup does not cover offset %d, only %s", s.request.ToOffset, strings.Join(slices.Compact(ranges), ", "))
	return cmp.Or(s.unreadable(), uncovered)
}

// preferNewest puts the newest mark first, and among equal marks the newest chain, which has the least to replay.
func preferNewest(s *selection) error {
	slices.SortStableFunc(s.points, func(a, b Point) int { return cmp.Or(b.Time.Compare(a.Time), b.Chain.From.Compare(a.Chain.From)) })
	return nil
}

// refuseContradiction refuses if another chain disagrees with the best point's chain about the log up to that point. A damaged
// or archived chain proves nothing: the restore reports it if it needs that object.
func refuseContradiction(s *selection) error {
	best := s.points[0]
	for _, other := range s.chains() {
		hasPoint := slices.ContainsFunc(s.points, func(p Point) bool { return p.Chain == other })
		offset, ok := commonOffset(best, other, hasPoint)
		if !ok {
			continue
		}
		a, b := s.batches[chainOffset{best.Chain, offset}], s.batches[chainOffset{other, offset}]
		err := errors.Join(a.err, b.err)
		if failed, ok := errors.AsType[*StoreError](err); ok && !errors.Is(failed, fs.ErrPermission) {
			return failed
		}
		if err == nil && a.id.differsFrom(b.id) {
			return ambiguous("two chains have different records before offset %d, so name a time or a chain: %s (from %s) and %s (from %s)",
				offset, best.Chain.path(), FormatTime(best.Chain.From), other.path(), FormatTime(other.From))
		}
	}
	return nil
}

// commonOffset returns the last offset up to p that another chain also has, if that chain could contradict p: it has a point for
// the same request, or was written at the same time.
func commonOffset(p Point, other *Chain, hasPoint bool) (int64, bool) {
	offset := min(p.Offset, other.ToOffset)
	competes := other != p.Chain && (hasPoint || other.overlaps(p.Chain))
	bothHaveIt := offset >= max(p.Chain.FromOffset, other.FromOffset) && other.intact > 0
	return offset, competes && bothHaveIt
}

func (a batchID) differsFrom(b batchID) bool {
	bothHaveCRC := a.crc != 0 && b.crc != 0
	return a.end != b.end || a.epoch != b.epoch || (bothHaveCRC && a.crc != b.crc)
}

func keepSameState(s *selection) error {
	best := s.points[0]
	s.points = slices.DeleteFunc(s.points, func(p Point) bool { return p.Offset != best.Offset })
	return nil
}

// refuseHidden refuses if a folder that cannot be listed may hold a better match than the best point, or than none.
func refuseHidden(s *selection) error {
	for _, f := range s.hidden {
		superseded := len(s.points) > 0 && f.supersededBy(s.points[0].Chain, s.request)
		if f.mayMatch(s.request) && !superseded {
			return &StoreError{Operation: "list", Err: fmt.Errorf("%s cannot be read, and may hold the point to restore: "+
				"correct its permissions, or name another history with --history, or another chain with --chain", f.name)}
		}
	}
	return nil
}

func keepConfirmed(s *selection) error {
	confirmed := slices.DeleteFunc(slices.Clone(s.points), func(p Point) bool { return s.offers[p.Chain].unconfirmed != nil })
	if len(confirmed) == 0 {
		return s.offers[s.points[0].Chain].unconfirmed
	}
	s.points = confirmed
	return nil
}
