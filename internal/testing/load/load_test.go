package load

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type topic = map[string][]*kgo.Record

func at(offset int64, key string) *kgo.Record {
	return &kgo.Record{Offset: offset, Value: []byte(valueOf(key))}
}

func TestVerdictCountsWhatIsWrong(t *testing.T) {
	const first = "0/0"
	for name, c := range map[string]struct {
		spoil                        func(*Load, topic)
		lost, duplicated, disordered int
		bad                          bool
	}{
		"all is there":                      {spoil: func(*Load, topic) {}},
		"a record was never acknowledged":   {spoil: func(_ *Load, s topic) { s["0/2"] = append(s["0/2"], at(9, "0/2")) }},
		"a restore copied a record":         {spoil: func(_ *Load, s topic) { s[first] = append(s[first], at(999_999_999, first)) }},
		"a recovery gave a record up":       {spoil: func(l *Load, s topic) { l.GiveUp(3); delete(s, first) }},
		"a recovery lost more than it said": {spoil: func(l *Load, s topic) { l.GiveUp(4); delete(s, first) }, lost: 1, bad: true},
		"a record is missing":               {spoil: func(_ *Load, s topic) { delete(s, first) }, lost: 1, bad: true},
		"a record is elsewhere":             {spoil: func(_ *Load, s topic) { s[first][0].Offset = 8 }, lost: 1, bad: true},
		"a value is another":                {spoil: func(_ *Load, s topic) { s[first][0].Value = nil }, lost: 1, bad: true},
		"a record is there twice":           {spoil: func(_ *Load, s topic) { s[first] = append(s[first], at(8, first)) }, duplicated: 1, bad: true},
		"the order is another":              {spoil: func(l *Load, _ topic) { slices.Reverse(l.acked[0]) }, lost: 2, disordered: 1, bad: true},
		"an append had an error":            {spoil: func(l *Load, _ topic) { l.record(0, 0, errors.New("no")) }, bad: true},
		"nothing was ever appended":         {spoil: func(l *Load, _ topic) { *l = Load{} }, bad: true},
	} {
		l := &Load{acked: make([][]int64, 2)}
		stored := topic{}
		for i := range 4 {
			key := l.key(i%2, i/2)
			l.record(i%2, int64(3+i), nil)
			stored[key] = append(stored[key], at(int64(3+i), key))
		}
		c.spoil(l, stored)
		v := l.compare(stored)
		if v.Lost != c.lost || v.Duplicated != c.duplicated || v.Disordered != c.disordered || v.Good() == c.bad {
			t.Errorf("%s: %s; good: %v", name, v, v.Good())
		}
	}
}

func TestGapsCountFromTheMarkAndToNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expect := func(what string, got, want time.Duration) {
			if got != want {
				t.Errorf("%s: %s, want %s", what, got, want)
			}
		}
		l := &Load{acked: make([][]int64, 1)}
		expect("before the start", l.LongestGap(), 0)
		l.setRunning(true)
		l.Mark()
		l.record(0, 0, nil)
		time.Sleep(time.Second)
		from := time.Now()
		l.record(0, 1, nil)
		expect("a past gap", l.LongestGap(), time.Second)
		time.Sleep(time.Minute)
		expect("the current gap", l.LongestGap(), time.Minute)
		l.record(0, 2, nil)
		expect("a gap that ended in the period", l.GapBetween(from, from), time.Second)
		l.Mark()
		expect("after a mark", l.LongestGap(), 0)
	})
}
