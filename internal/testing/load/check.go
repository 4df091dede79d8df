package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Verdict is the result of reading all records back.
type Verdict struct {
	Appended   int // acknowledged
	Lost       int // acknowledged, and not at its offset, or not with its value
	GivenUp    int // acknowledged, and beyond the log that a recovery kept
	Duplicated int // stored more than once
	Disordered int // a writer's record stored before the one that it followed

	failed   []error
	examples []string // descriptions of a few of these
}

// Good reports whether records were appended, and nothing went wrong.
func (v Verdict) Good() bool {
	return v.Appended > 0 && v.Lost == 0 && v.Duplicated == 0 && v.Disordered == 0 && len(v.failed) == 0
}

func (v Verdict) String() string {
	s := fmt.Sprintf("%d appended, %d lost, %d duplicated, %d out of order, %d answered with an error",
		v.Appended, v.Lost, v.Duplicated, v.Disordered, len(v.failed))
	if v.GivenUp > 0 {
		s = fmt.Sprintf("%d given up by the recovery's verdict; %s", v.GivenUp, s)
	}
	if len(v.failed) > 0 {
		s += ": " + v.failed[0].Error()
	}
	return strings.Join(append([]string{s}, v.examples[:min(len(v.examples), 5)]...), "; ")
}

// GiveUp accepts the verdict of a recovery: records acknowledged so far may be lost from this offset on.
func (l *Load) GiveUp(from int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.givenUp = map[string]bool{}
	for writer, offsets := range l.acked {
		for n, offset := range offsets {
			l.givenUp[l.key(writer, n)] = offset >= from
		}
	}
}

// ForgiveErrors accepts the appends that have failed so far, as they do when the quorum is deleted.
func (l *Load) ForgiveErrors() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed = nil
}

// FromStart makes a client consume the topic from its start.
func FromStart(topic string) kgo.Opt {
	return kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}})
}

// Verify is Finish and then Check. It closes both clients, and returns an error unless the verdict is good.
func (l *Load) Verify(ctx context.Context, reader *kgo.Client) error {
	defer reader.Close()
	defer l.Close()
	if err := l.Finish(ctx); err != nil {
		return err
	}
	verdict, err := l.Check(ctx, reader)
	if err == nil && !verdict.Good() {
		return errors.New(verdict.String())
	}
	return err
}

// Check reads the log up to the last acknowledged offset, and compares. The reader must consume the topic from its start.
func (l *Load) Check(ctx context.Context, reader *kgo.Client) (Verdict, error) {
	last := slices.Max(append(slices.Concat(l.Offsets()...), -1))
	stored := map[string][]*kgo.Record{}
	for position := int64(0); position <= last; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return Verdict{}, fmt.Errorf("read back up to offset %d, although %d was acknowledged: %w", position-1, last, err)
		}
		for r := range fetches.RecordsAll() {
			stored[string(r.Key)] = append(stored[string(r.Key)], r)
			position = r.Offset + 1
		}
	}
	return l.compare(stored), nil
}

// compare checks the stored records of each key against what was acknowledged.
func (l *Load) compare(stored map[string][]*kgo.Record) Verdict {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := Verdict{Appended: len(l.ackedAt), failed: l.failed}
	count := func(counter *int, format string, args ...any) {
		*counter++
		v.examples = append(v.examples, fmt.Sprintf(format, args...))
	}
	for writer, offsets := range l.acked {
		last := int64(-1)
		for n, offset := range offsets {
			key := l.key(writer, n)
			if originals := slices.DeleteFunc(slices.Clone(stored[key]), isCopy); len(originals) > 1 {
				count(&v.Duplicated, "%s is stored at offsets %d and %d", key, originals[0].Offset, originals[1].Offset)
			}
			if l.givenUp[key] {
				v.GivenUp++
				continue
			}
			intact := func(r *kgo.Record) bool { return (r.Offset == offset || isCopy(r)) && string(r.Value) == valueOf(key) }
			if !slices.ContainsFunc(stored[key], intact) {
				count(&v.Lost, "%s was acknowledged at offset %d, and is not stored there with its value", key, offset)
			}
			if offset <= last {
				count(&v.Disordered, "%s is at offset %d, and the record before it at %d", key, offset, last)
			}
			last = offset
		}
	}
	return v
}

// isCopy reports whether a record is the copy with which a restore or recovery ends its jump in offsets.
func isCopy(r *kgo.Record) bool { return (r.Offset+1)%1_000_000_000 == 0 }
