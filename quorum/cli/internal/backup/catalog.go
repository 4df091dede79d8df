package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Catalog describes the backups in a location (a directory or an S3 prefix). It is built from one
// complete listing and the manifest of each chain.
type Catalog struct {
	Histories []*History // oldest first; only those that have a chain with a complete base

	store   store.Store
	chains  []*Chain // all chains, including those whose base was never completed
	objects int      // number of objects listed, including unrelated ones
	example string   // the name of one listed object, for error messages
}

// History is the chains that one writer stored for one cluster.
type History struct {
	Name   string   `json:"name"`
	Owner  string   `json:"owner,omitempty"`
	Origin string   `json:"origin"`
	Chains []*Chain `json:"chains"` // oldest first
}

// Chain is one self-contained backup: a base (a snapshot and the log up to the first mark), and the
// log that follows it. It can restore any point from its first mark to its end.
type Chain struct {
	Name       string     `json:"name"`
	From       time.Time  `json:"from"` // the earliest time that can be restored
	To         time.Time  `json:"to"`   // the latest time that can be restored
	FromOffset int64      `json:"fromOffset"`
	ToOffset   int64      `json:"toOffset"`
	Epoch      raft.Epoch `json:"epoch"` // of the last batch
	Bytes      int64      `json:"bytes"`
	Key        string     `json:"key,omitempty"`
	// Damage describes a problem that the listing or the manifest reveals. Other objects are not read.
	Damage string `json:"damage,omitempty"`

	history  string
	manifest *manifest  // nil if it is missing or damaged
	log      []logEntry // the objects in the folder log/, in order; the first is the manifest
	intact   int        // how many entries at the start of the field log are usable
	damage   error      // why the entry after those is not usable
	// others names the remaining objects, relative to the chain: the base, and leftovers of interrupted
	// writes.
	others []string
}

// logEntry is the parsed name of an object in a chain's folder log/. The name itself is not kept, to
// save memory: a location can have hundreds of thousands of such objects.
type logEntry struct {
	number int32
	epoch  raft.Epoch
	end    int64
	time   int64 // the time of the object's last mark, in Unix milliseconds
	size   int64
}

const (
	chainTimeLayout = "20060102T150405Z"
	logNameFormat   = "log/%06d-%d-%d-%d"
)

var (
	chainPattern = regexp.MustCompile(`^[^/]+\.[^/]+/\d{8}T\d{6}Z-[0-9a-f]{8}/`)
	logPattern   = regexp.MustCompile(`^log/(\d{6,9})-(\d{1,18})-(\d{1,10})-(\d{1,18})$`)
)

func (e logEntry) name() string { return fmt.Sprintf(logNameFormat, e.number, e.end, e.epoch, e.time) }

func baseName(number int) string { return fmt.Sprintf("base/%06d", number) }

func parseLogName(name string) (logEntry, bool) {
	m := logPattern.FindStringSubmatch(name)
	if m == nil {
		return logEntry{}, false
	}
	var n [4]int64
	for i := range n {
		n[i], _ = strconv.ParseInt(m[i+1], 10, 64) // the pattern limits the digits
	}
	e := logEntry{number: int32(n[0]), end: n[1], epoch: raft.Epoch(n[2]), time: n[3]}
	return e, e.name() == name
}

// List reads the catalog of a location.
func List(ctx context.Context, s store.Store) (*Catalog, error) {
	c := &Catalog{store: s, Histories: []*History{}}
	chains := map[string]*Chain{}
	err := s.List(ctx, func(name string, size int64) {
		c.objects, c.example = c.objects+1, name
		prefix := chainPattern.FindString(name)
		if prefix == "" {
			return
		}
		chain := chains[prefix]
		if chain == nil {
			chain = &Chain{}
			chain.history, chain.Name, _ = strings.Cut(strings.TrimSuffix(prefix, "/"), "/")
			chains[prefix] = chain
		}
		chain.Bytes += size
		if entry, ok := parseLogName(name[len(prefix):]); ok {
			entry.size = size
			chain.log = append(chain.log, entry)
		} else {
			chain.others = append(chain.others, name[len(prefix):])
		}
	})
	if err != nil {
		return nil, &StoreError{"list", err}
	}
	for _, chain := range chains {
		if err := chain.load(ctx, s); err != nil {
			return nil, err
		}
	}
	c.chains = slices.SortedFunc(maps.Values(chains), func(a, b *Chain) int {
		return cmp.Or(a.From.Compare(b.From), strings.Compare(a.path(), b.path()))
	})
	for _, chain := range c.chains {
		if len(chain.log) > 0 {
			c.addToHistory(chain)
		}
	}
	return c, nil
}

func (c *Catalog) addToHistory(chain *Chain) {
	h := c.history(chain.history)
	if h == nil {
		h = &History{Name: chain.history}
		c.Histories = append(c.Histories, h)
	}
	h.Chains = append(h.Chains, chain)
	if m := chain.manifest; m != nil {
		h.Owner, h.Origin = m.Owner, m.Origin
	}
}

func (c *Catalog) history(name string) *History {
	if i := slices.IndexFunc(c.Histories, func(h *History) bool { return h.Name == name }); i >= 0 {
		return c.Histories[i]
	}
	return nil
}

// Empty reports whether the location holds no object at all.
func (c *Catalog) Empty() bool { return c.objects == 0 }

// highest returns the highest offset and the highest epoch in the location.
func (c *Catalog) highest() (top raft.OffsetAndEpoch) {
	for _, chain := range c.chains {
		top.Offset, top.Epoch = max(top.Offset, chain.ToOffset), max(top.Epoch, chain.Epoch)
	}
	return top
}

// load reads the manifest and looks for missing objects. Damage is recorded in the chain; only store errors are returned.
func (c *Chain) load(ctx context.Context, s store.Store) error {
	if len(c.log) == 0 {
		c.From, _ = time.Parse(chainTimeLayout, c.Name[:len(chainTimeLayout)])
		c.To = c.From
		return nil
	}
	slices.SortFunc(c.log, func(a, b logEntry) int { return cmp.Compare(a.number, b.number) })
	first, last := c.log[0], c.log[len(c.log)-1]
	c.From, c.FromOffset = unixMilli(first.time), first.end
	c.To, c.ToOffset, c.Epoch = unixMilli(last.time), last.end, last.epoch

	c.damage = c.loadManifest(ctx, s)
	if _, failed := errors.AsType[*StoreError](c.damage); failed {
		return c.damage
	}
	for c.damage == nil && c.intact < len(c.log) {
		switch number := int(c.log[c.intact].number); {
		case number > c.intact:
			c.damage = damaged(fmt.Sprintf("%s/log/%06d-*", c.path(), c.intact), "is missing")
		case number < c.intact:
			c.intact--
			c.damage = damaged(fmt.Sprintf("%s/log/%06d-*", c.path(), number), "exists twice")
		default:
			c.intact++
		}
	}
	if c.damage != nil {
		c.Damage = c.damage.Error()
	}
	return nil
}

func (c *Chain) loadManifest(ctx context.Context, s store.Store) error {
	if c.log[0].number != 0 {
		return damaged(c.path()+"/log/000000-* (the manifest)", "is missing")
	}
	o, err := fetch(ctx, s, c.logName(0))
	if err != nil {
		return err
	}
	if o.Manifest == nil || len(o.Marks) == 0 {
		return damaged(o.Name, "is not a manifest")
	}
	c.manifest, c.Key = o.Manifest, o.Key
	slices.Sort(c.others)
	for i := range c.manifest.Pieces {
		if _, listed := slices.BinarySearch(c.others, baseName(i)); listed {
			continue
		}
		// A listing is not atomic. It may have read the folder base/ before a running backup stored this
		// object, so ask for the object directly.
		if _, err := fetch(ctx, s, c.path()+"/"+baseName(i)); err != nil {
			return err
		}
	}
	return nil
}

// History returns the name of the chain's history.
func (c *Chain) History() string { return c.history }

func (c *Chain) path() string { return c.history + "/" + c.Name }

func (c *Chain) logName(i int) string { return c.path() + "/" + c.log[i].name() }

func (c *Chain) end() raft.OffsetAndEpoch {
	return raft.OffsetAndEpoch{Offset: c.ToOffset, Epoch: c.Epoch}
}

func (c *Chain) overlaps(other *Chain) bool {
	return c.From.Before(other.To) && other.From.Before(c.To)
}

// fromWrongClock reports whether the chain ends in the future, which means that its writer's clock was
// wrong. Its times then cannot be used to order it among the chains.
func (c *Chain) fromWrongClock() bool { return time.Until(c.To) > maxClockSkew }

// Span is an interval of time.
type Span struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Span returns the times of the history's first and last marks.
func (h *History) Span() Span {
	last := slices.MaxFunc(h.Chains, func(a, b *Chain) int { return a.To.Compare(b.To) })
	return Span{h.Chains[0].From, last.To}
}

// Holes returns the intervals between the history's chains, to which it cannot be restored.
func (h *History) Holes() []Span {
	holes, covered := []Span{}, h.Chains[0].From
	for _, c := range h.Chains {
		if c.From.Sub(covered) > maxMarkAge {
			holes = append(holes, Span{covered, c.From})
		}
		if c.To.After(covered) {
			covered = c.To
		}
	}
	return holes
}

// clusterID returns the first part of the history's name, CLUSTERID.WRITER. Only the cluster id may
// contain dots.
func (h *History) clusterID() string { return h.Name[:strings.LastIndexByte(h.Name, '.')] }

func unixMilli(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// FormatTime formats a time with milliseconds, the precision of marks. A restore to the printed time
// of a mark therefore selects exactly that mark.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }
