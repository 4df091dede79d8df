package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"
)

// minute is a time in the examples of the rules.
func minute(n int) time.Time { return time.Date(2026, 1, 1, 0, n, 0, 0, time.UTC) }

// example builds facts without a store.
type example struct{ facts }

// chain adds a chain, which covers the minutes from and to, and 100 offsets in each. It offers its end.
func (e *example) chain(path, origin, owner string, from, to int) *Chain {
	c := &Chain{From: minute(from), To: minute(to), FromOffset: int64(from) * 100, ToOffset: int64(to) * 100, intact: 1}
	c.history, c.Name, _ = strings.Cut(path, "/")
	c.manifest = &manifest{Origin: origin, Owner: owner}
	catalog := &Catalog{Histories: e.histories}
	catalog.addToHistory(c)
	e.histories = catalog.Histories
	e.objects++
	e.offers[c] = offer{point: &Point{Chain: c, Time: c.To, Offset: c.ToOffset}}
	return c
}

func (e *example) hide(name string) {
	catalog := &Catalog{hidden: e.hidden}
	catalog.addUnlistable(name)
	e.hidden = catalog.hidden
}

func TestRules(t *testing.T) {
	errDamaged := errors.New("is damaged")
	one := func(e *example) { e.chain("a.w/1", "a", "me", 1, 2) }
	two := func(e *example) (*Chain, *Chain) {
		return e.chain("a.w/1", "a", "me", 1, 2), e.chain("a.w/2", "a", "me", 3, 4)
	}
	unrelated := func(owner string, empty ...string) func(*example) {
		return func(e *example) {
			one(e)
			e.chain("b.w/1", "b", owner, 3, 4)
			for _, origin := range empty {
				e.emptyOrigins[origin] = true
			}
		}
	}
	overlapping := func(e *example) (*Chain, *Chain) {
		return e.chain("a.w/1", "a", "me", 1, 4), e.chain("a.w/2", "a", "me", 3, 4)
	}
	compared := func(older batchRead) func(*example) {
		return func(e *example) {
			a, b := overlapping(e)
			e.batches[chainOffset{a, 400}] = older
			e.batches[chainOffset{b, 400}] = batchRead{id: batchID{end: 400, crc: 1}}
		}
	}
	// disagreeing has two chains with different batches before an offset. Only the newer one offers a point, unless change adds one.
	disagreeing := func(offset int64, change func(e *example, older, newer *Chain)) func(*example) {
		return func(e *example) {
			older, newer := overlapping(e)
			older.ToOffset = offset
			delete(e.offers, older)
			e.batches[chainOffset{older, offset}] = batchRead{id: batchID{end: offset, crc: 1}}
			e.batches[chainOffset{newer, offset}] = batchRead{id: batchID{end: offset, crc: 2}}
			change(e, older, newer)
		}
	}
	unchanged := func(*example, *Chain, *Chain) {}
	hidden := func(name string) func(*example) {
		return func(e *example) {
			e.chain("b.w/1", "a", "me", 1, 2)
			e.hide(name)
		}
	}
	for _, c := range []struct {
		name    string
		request Request
		build   func(*example)
		want    string // the points as CHAIN@OFFSET, or "refused: " and a part of the error
	}{
		{"no object", Request{}, func(*example) {}, "refused: " + ErrEmpty.Error()},
		{"only other objects", Request{}, func(e *example) { e.objects = 1 }, "refused: check the URL"},
		{"the furthest chain", Request{}, func(e *example) { two(e) }, "a.w/2@400"},
		{"a named chain", Request{Chain: "1"}, func(e *example) { two(e) }, "a.w/1@200"},
		{"an unknown name", Request{History: "c.w"}, one, "refused: c.w not found"},

		{"unrelated histories", Request{}, unrelated("me"), "refused: unrelated histories"},
		{"one of them by name", Request{History: "a.w"}, unrelated("me"), "a.w/1@200"},
		{"a foreign history, unattended", Request{owner: "me"}, unrelated("other"), "a.w/1@200"},
		{"an empty start, unattended", Request{owner: "me"}, unrelated("me", "b"), "a.w/1@200"},
		{"an empty start that may be meant", Request{}, unrelated("me", "b"), "refused: unrelated histories"},
		{"an empty start that was replaced", Request{}, unrelated("me", "a"), "b.w/1@400"},
		{"only empty origins", Request{owner: "me"}, unrelated("me", "a", "b"), "b.w/1@400"},
		{"an archived history of the same cluster", Request{}, func(e *example) {
			e.chain("a.old/1", "", "", 1, 2)
			e.chain("a.w/1", "a", "me", 3, 4)
		}, "a.w/1@400"},
		{"concurrent histories", Request{}, func(e *example) {
			e.chain("a.w/1", "a", "me", 1, 3)
			e.chain("b.w/1", "a", "me", 2, 4)
		}, "refused: at the same time"},

		{"a rollback", Request{}, func(e *example) {
			_, later := two(e)
			later.ToOffset = 150
		}, "refused: rolled back"},
		{"a damaged end, and no fallback", Request{}, func(e *example) {
			_, later := two(e)
			e.offers[later] = offer{unreadable: errDamaged}
		}, "refused: is damaged"},

		{"the newest mark", Request{ToTime: minute(4)}, func(e *example) { two(e) }, "a.w/2@400"},
		{"an unreadable chain may have a closer mark", Request{ToTime: minute(3)}, func(e *example) {
			_, later := two(e)
			e.offers[later] = offer{unreadable: errDamaged}
		}, "refused: is damaged"},
		{"an unreadable chain beside one that covers the time", Request{ToTime: minute(4)}, func(e *example) {
			_, later := overlapping(e)
			e.offers[later] = offer{unreadable: errDamaged}
		}, "a.w/1@400"},
		{"a mark beside a hole", Request{ToTime: minute(4)}, func(e *example) {
			earlier, _ := two(e)
			e.offers[earlier] = offer{point: &Point{Chain: earlier, Time: earlier.To, Offset: 400}, acrossHole: true}
		}, "a.w/2@400"},
		{"a hole without changes", Request{ToTime: minute(2).Add(time.Minute / 2)}, func(e *example) {
			earlier, later := two(e)
			e.offers[earlier] = offer{point: e.offers[earlier].point, acrossHole: true}
			e.offers[later] = offer{after: later.From}
		}, "a.w/1@200"},
		{"a hole", Request{ToTime: minute(2).Add(time.Minute / 2)}, func(e *example) {
			earlier, later := two(e)
			e.offers[earlier] = offer{before: earlier.To}
			e.offers[later] = offer{after: later.From}
		}, "refused: nearest covered: 2026-01-01T00:02:00.000Z and 2026-01-01T00:03:00.000Z"},

		{"an offset", Request{ToOffset: 200}, one, "a.w/1@200"},
		{"an offset inside a batch", Request{ToOffset: 150}, func(e *example) {
			e.offers[e.chain("a.w/1", "a", "me", 1, 2)] = offer{inside: &batchID{base: 140, end: 160}}
		}, "refused: restore to offset 140 or 160"},
		{"an offset in no chain", Request{ToOffset: 250}, func(e *example) {
			two(e)
			clear(e.offers)
		}, "refused: only 100 to 200, 300 to 400"},

		{"chains that agree", Request{}, compared(batchRead{id: batchID{end: 400, crc: 1}}), "a.w/2@400 a.w/1@400"},
		{"chains that differ", Request{}, compared(batchRead{id: batchID{end: 400, crc: 2}}), "refused: different records"},
		{"chains with other epochs", Request{}, compared(batchRead{id: batchID{end: 400, epoch: 1, crc: 1}}), "refused: different records"},
		{"chains with other batch ends", Request{}, compared(batchRead{id: batchID{end: 401}}), "refused: different records"},
		{"no CRC in the older chain", Request{}, compared(batchRead{id: batchID{end: 400}}), "a.w/2@400 a.w/1@400"},
		{"no CRC in the newer chain", Request{}, disagreeing(350, func(e *example, _, newer *Chain) {
			e.batches[chainOffset{newer, 350}] = batchRead{id: batchID{end: 350}}
		}), "a.w/2@400"},
		{"a shorter, concurrent chain that differs", Request{}, disagreeing(350, unchanged), "refused: different records"},
		{"a concurrent chain without common offsets", Request{}, disagreeing(250, unchanged), "a.w/2@400"},
		{"a concurrent chain without a usable object", Request{}, disagreeing(350, func(_ *example, older, _ *Chain) { older.intact = 0 }), "a.w/2@400"},
		{"a chain from before a recovery", Request{}, disagreeing(350, func(_ *example, older, _ *Chain) { older.To = minute(2) }), "a.w/2@400"},
		{"that chain, if it has the offset too", Request{ToOffset: 400}, disagreeing(400, func(e *example, older, _ *Chain) {
			older.To = minute(2)
			e.offers[older] = offer{point: &Point{Chain: older, Offset: 400}}
		}), "refused: different records"},
		{"an archived chain proves nothing", Request{}, compared(batchRead{err: &StoreError{Err: fs.ErrPermission}}), "a.w/2@400 a.w/1@400"},
		{"a failing store", Request{}, compared(batchRead{err: &StoreError{Err: errors.New("timeout")}}), "refused: timeout"},

		{"an unlistable folder that is no history", Request{}, hidden("lost+found"), "b.w/1@200"},
		{"an unlistable history with any cluster id", Request{}, hidden("orders.w"), "refused: --history"},
		{"another history by name", Request{History: "b.w"}, hidden("orders.w"), "b.w/1@200"},
		{"an unlistable ancestor", Request{}, hidden("a.w"), "b.w/1@200"},
		{"an unlistable history beside a chain of unknown origin", Request{}, func(e *example) {
			e.chain("b.w/1", "a", "me", 1, 2).manifest = nil
			e.hide("a.w")
		}, "refused: cannot be read"},
		{"an unlistable older chain", Request{}, hidden("b.w/20251231T000000Z-00000000"), "b.w/1@200"},
		{"an unlistable newer chain", Request{}, hidden("b.w/20260102T000000Z-00000000"), "refused: cannot be read"},
		{"that chain, and an earlier time", Request{ToTime: minute(2)}, hidden("b.w/20260102T000000Z-00000000"), "b.w/1@200"},
		{"an unlistable chain that starts before the time", Request{ToTime: minute(2)}, hidden("b.w/20260101T000130Z-00000000"), "refused: cannot be read"},
		{"a named chain beside an unlistable history", Request{Chain: "1"}, hidden("orders.w"), "b.w/1@200"},
		{"a named chain that may be in it", Request{Chain: "2"}, hidden("orders.w"), "refused: cannot be read"},
		{"an unlistable history of the same cluster", Request{}, func(e *example) {
			one(e)
			e.hide("a.other")
		}, "refused: cannot be read"},

		{"a made-up name", Request{}, func(e *example) {
			c := e.chain("a.w/1", "a", "me", 1, 2)
			e.offers[c] = offer{point: e.offers[c].point, unconfirmed: errDamaged}
		}, "refused: is damaged"},
		{"another chain with the same state", Request{}, func(e *example) {
			_, newer := overlapping(e)
			e.offers[newer] = offer{point: e.offers[newer].point, unconfirmed: errDamaged}
		}, "a.w/1@400"},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := &example{facts{
				request: c.request, now: minute(60),
				emptyOrigins: map[string]bool{}, offers: map[*Chain]offer{}, batches: map[chainOffset]batchRead{},
			}}
			c.build(e)
			points, err := decide(e.facts)
			var got []string
			for _, p := range points {
				got = append(got, fmt.Sprintf("%s@%d", p.Chain.path(), p.Offset))
			}
			reason, refused := strings.CutPrefix(c.want, "refused: ")
			if refused && (err == nil || !strings.Contains(err.Error(), reason)) {
				t.Errorf("chose %v (error: %v), want %s", got, err, c.want)
			}
			if !refused && strings.Join(got, " ") != c.want {
				t.Errorf("chose %v (error: %v), want %s", got, err, c.want)
			}
		})
	}
}
