package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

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

	unreadable []string        // the folders that cannot be listed, and the chains whose manifest the store did not return
	hidden     []hiddenFolder  // those of the folders that may hide objects of a backup
	hasRecords map[string]bool // the results of originHasRecords
}

// History is the chains that one writer stored for one cluster.
type History struct {
	Name   string   `json:"name"`
	Owner  string   `json:"owner,omitempty"`
	Origin string   `json:"origin"` // empty if no manifest is readable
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
	manifest *manifest  // without its pieces, and not authenticated; nil if it is missing, damaged or unreadable
	log      []logEntry // the objects in the folder log/, in order; the first is the manifest
	intact   int        // how many entries at the start of the field log are usable
	damage   error      // why the entry after those is not usable
	// firstFetch is the fetchOutcome of the first log object.
	firstFetch string
	// others has the sizes of the remaining objects, by their names within the chain: the base, and leftovers of
	// interrupted writes.
	others map[string]int64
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
	// objectPattern matches the names within a chain, also those that an interrupted write leaves.
	objectPattern = regexp.MustCompile(`^(base/\d{6,}|log/\d{6,}(-\d+){3})(\.tmp)?$`)
	logPattern    = regexp.MustCompile(`^log/(\d{6,9})-(\d{1,18})-(\d{1,10})-(\d{1,18})$`)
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

// List reads the catalog of a location. A manifest that cannot be read only makes its own chain unusable.
func List(ctx context.Context, s store.Store) (*Catalog, error) {
	c, err := listNames(ctx, s)
	if err != nil {
		return nil, err
	}
	c.eachChain(func(chain *Chain) { chain.load(ctx, s) })
	for _, chain := range c.chains {
		if isStoreError(chain.damage) {
			c.unreadable = append(c.unreadable, chain.path())
		}
		if len(chain.log) > 0 {
			c.addToHistory(chain)
		}
	}
	return c, context.Cause(ctx)
}

// eachChain visits the chains that have log objects, several at a time.
func (c *Catalog) eachChain(visit func(*Chain)) {
	var visits errgroup.Group
	visits.SetLimit(parallelRequests)
	for _, chain := range c.chains {
		if len(chain.log) > 0 {
			visits.Go(func() error {
				visit(chain)
				return nil
			})
		}
	}
	_ = visits.Wait() // no visit returns an error
}

// listNames returns a catalog without histories, whose chains have only what the names of their objects say.
func listNames(ctx context.Context, s store.Store) (*Catalog, error) {
	c := &Catalog{store: s, Histories: []*History{}, hasRecords: map[string]bool{}}
	chains := map[string]*Chain{}
	var unlistable []string
	err := s.List(ctx, func(name string, size int64) {
		c.objects, c.example = c.objects+1, name
		if size == store.Unlistable {
			unlistable = append(unlistable, name)
			return
		}
		prefix := chainPattern.FindString(name)
		if prefix == "" || !objectPattern.MatchString(name[len(prefix):]) {
			return // not a backup's object, so it must never be deleted
		}
		chain := chains[prefix]
		if chain == nil {
			chain = &Chain{others: map[string]int64{}}
			chain.history, chain.Name, _ = strings.Cut(strings.TrimSuffix(prefix, "/"), "/")
			chains[prefix] = chain
		}
		chain.Bytes += size
		if entry, ok := parseLogName(name[len(prefix):]); ok {
			entry.size = size
			chain.log = append(chain.log, entry)
		} else {
			chain.others[name[len(prefix):]] = size
		}
	})
	if err != nil {
		return nil, &StoreError{Operation: "list", Err: err}
	}
	for _, chain := range chains {
		chain.setRange()
	}
	c.chains = slices.SortedFunc(maps.Values(chains), func(a, b *Chain) int {
		return cmp.Or(a.From.Compare(b.From), strings.Compare(a.path(), b.path()))
	})
	for _, name := range unlistable {
		c.addUnlistable(name)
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

// changed reports whether a manifest has vanished or become readable since the listing. It takes far fewer requests than List.
func (c *Catalog) changed(ctx context.Context) bool {
	var changed atomic.Bool
	c.eachChain(func(chain *Chain) {
		if chain.firstFetch == "" {
			return // too large to fetch
		}
		if _, err := fetch(ctx, c.store, chain.logName(0)); fetchOutcome(err) != chain.firstFetch {
			changed.Store(true)
		}
	})
	return changed.Load()
}

// fetchOutcome returns a text that is the same for two fetches of an unchanged object.
func fetchOutcome(err error) string {
	if isStoreError(err) {
		return "unreadable"
	}
	return fmt.Sprint(err)
}

// setRange sorts the log, and sets the times and offsets that the chain covers.
func (c *Chain) setRange() {
	if len(c.log) == 0 {
		c.From, _ = time.Parse(chainTimeLayout, c.Name[:len(chainTimeLayout)])
		c.To = c.From
		return
	}
	slices.SortFunc(c.log, func(a, b logEntry) int { return cmp.Compare(a.number, b.number) })
	first, last := c.log[0], c.log[len(c.log)-1]
	c.From, c.FromOffset = unixMilli(first.time), first.end
	c.To = unixMilli(last.time)
	c.ToOffset = last.end
	c.Epoch = last.epoch
}

// load reads the manifest and looks for missing objects. It records damage and store errors in the chain.
func (c *Chain) load(ctx context.Context, s store.Store) {
	c.damage = c.loadManifest(ctx, s)
	for c.damage == nil && c.intact < len(c.log) {
		switch number := int(c.log[c.intact].number); {
		case number > c.intact:
			c.damage = damaged(fmt.Sprintf("%s/log/%06d-*", c.path(), c.intact), isMissing)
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
}

func (c *Chain) loadManifest(ctx context.Context, s store.Store) error {
	if size := c.log[0].size; c.log[0].number == 0 && size > maxHeaderBytes {
		return damaged(c.logName(0), "has %d bytes, and a manifest may have at most %d", size, maxHeaderBytes)
	}
	o, err := fetch(ctx, s, c.logName(0))
	c.firstFetch = fetchOutcome(err)
	switch {
	case c.log[0].number != 0:
		return damaged(c.path()+"/log/000000-* (the manifest)", isMissing)
	case err != nil:
		return err
	case o.Manifest == nil:
		return damaged(o.Name, "is not a manifest")
	}
	pieces := len(o.Manifest.Pieces)
	o.Manifest.Pieces = nil
	c.manifest, c.Key = o.Manifest, o.Key
	for i := range pieces {
		if _, listed := c.others[baseName(i)]; listed {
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
func (c *Chain) fromWrongClock(now time.Time) bool { return c.To.Sub(now) > maxClockSkew }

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

// oldestReadable returns the start of the first chain that has its base and a readable manifest.
func (h *History) oldestReadable() time.Time {
	first := slices.IndexFunc(h.Chains, func(c *Chain) bool { return c.manifest != nil && !c.lostBeginning() })
	return h.Chains[max(first, 0)].From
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

func (h *History) clusterID() string { return clusterIDOf(h.Name) }

// clusterIDOf returns the first part of a history's name, CLUSTERID.WRITER. Only the cluster id may contain dots.
func clusterIDOf(history string) string { return history[:strings.LastIndexByte(history, '.')] }

func unixMilli(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// FormatTime formats a time with milliseconds, the precision of marks. A restore to the printed time
// of a mark therefore selects exactly that mark.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }
