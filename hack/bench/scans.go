package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	quorumclient "github.com/kraft-operator/kraft-operator/quorum/client"
)

// imported describes the keys of one team, which the readers of other prefixes must scan.
type imported struct {
	codec      string
	valueBytes int
	// random gives the keys and the readers' prefixes random names in one folder. No scan then profits from another.
	random bool
}

// scanLoad is what scans during one measurement.
type scanLoad struct {
	name, title string
	readers     int
	repeats     bool // each reader gets one key after the other, instead of opening one table
}

const scanTables = 200

var (
	scanLoads = []scanLoad{
		{name: "idle", title: "no scan"},
		{name: "get1", title: "one loop of gets", readers: 1, repeats: true},
		{name: "get8", title: "eight loops", readers: 8, repeats: true},
		{name: "start", title: "200 prefixes start", readers: scanTables},
	}
	scansOpened = unit{"opened", "200 prefixes start: tables that opened"}
	scansTook   = unit{"opened-ms", "200 prefixes start: measured for, ms"}
)

func (s scanLoad) unit(operation, figure string) unit {
	return unit{fmt.Sprintf("%s-%s-%s-ms", s.name, operation, figure), fmt.Sprintf("%s: %s %s, ms", s.title, operation, figure)}
}

// scanScenarios show how much the scans for new prefixes delay a team whose tables are already open.
func scanScenarios() []scenario {
	var rows []row
	for _, s := range scanLoads {
		for _, operation := range []string{"Put", "delivery", "append"} {
			median := show(s.unit(operation, "p50"))
			if s.readers > 0 {
				median.goals = []goal{atMost(5, cell{unit: scanLoads[0].unit(operation, "p50")})}
			}
			rows = append(rows, median, show(s.unit(operation, "p99")))
		}
	}
	rows = append(rows, show(scansOpened), show(scansTook))
	return []scenario{
		{"scans=plain", "beside values of 1 KiB", onlyOurs, imported{valueBytes: 1 << 10}.measure, rows},
		{"scans=gzip", "beside gzip records of 130 bytes", onlyOurs, imported{codec: "gzip", valueBytes: 115}.measure, rows},
		{"scans=random", "the same, with random keys in one folder", onlyOurs, imported{codec: "gzip", valueBytes: 115, random: true}.measure, rows},
	}
}

func (im imported) measure(ctx context.Context, c *cluster) (figures, error) {
	leader, err := c.up(ctx, earlyElection)
	if err != nil {
		return nil, err
	}
	if err := im.write(ctx, c, leader); err != nil {
		return nil, err
	}
	pause(ctx, 4*time.Second) // for the members' snapshots
	team, err := openTeam(ctx, c, leader)
	if err != nil {
		return nil, err
	}
	defer team.close()
	f := figures{}
	for _, s := range scanLoads {
		if err := im.measureBeside(ctx, c, leader, s, team, f); err != nil {
			return nil, fmt.Errorf("%s: %w", s.title, err)
		}
	}
	return f, nil
}

func (im imported) key(n int) string {
	if im.random {
		return fmt.Sprintf("import/%08x", rand.Uint32())
	}
	return fmt.Sprint("import/", n)
}

func (im imported) write(ctx context.Context, c *cluster, leader *member) error {
	w := workload{codec: im.codec, valueBytes: im.valueBytes, batch: 900_000 / (im.valueBytes + 15)}
	importer, err := newProducer(c.clientAddresses(leader), w)
	if err != nil {
		return err
	}
	defer importer.close()
	values := w.values()
	for n := 0; n*(im.valueBytes+15) < c.options.sharedMB*1e6; {
		var records []*kgo.Record
		for value := range slices.Chunk(values, im.valueBytes) {
			records = append(records, &kgo.Record{Key: []byte(im.key(n)), Value: value})
			n++
		}
		if err := importer.(producer).kafka.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
	}
	return c.catchUp(ctx, c.members...)
}

// measureBeside times the team's operations for -duration, or until all tables have opened, but at most three times as long.
func (im imported) measureBeside(ctx context.Context, c *cluster, leader *member, s scanLoad, team *team, f figures) error {
	limit := c.options.duration
	starts := s.readers > 0 && !s.repeats
	if starts {
		limit *= 3
	}
	scanning, stop := context.WithTimeout(ctx, limit)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	var opened atomic.Int64
	began := now()
	for range s.readers {
		readers.Go(func() {
			for again := true; again && scanning.Err() == nil; again = s.repeats {
				prefix := fmt.Sprintf("team-%08x/", rand.Uint32())
				if im.random {
					prefix = im.key(0)
				}
				if t, err := openPrefix(scanning, c, leader, prefix, &traffic{}); err == nil {
					t.Close()
					opened.Add(1)
				}
			}
		})
	}
	took := map[string][]float64{}
	for finished := false; !finished; {
		if err := team.operate(ctx, took); err != nil {
			return err
		}
		finished = !pause(scanning, 5*time.Millisecond) || (starts && opened.Load() == scanTables)
	}
	for operation, all := range took {
		f[s.unit(operation, "p50")], f[s.unit(operation, "p99")] = quantile(all, 0.5), quantile(all, 0.99)
	}
	if starts {
		f[scansOpened], f[scansTook] = float64(opened.Load()), milliseconds(now()-began)
	}
	return nil
}

// team has one table that writes, one that only follows, and a producer.
type team struct {
	writer, follower *quorumclient.Table
	appender         client
}

func openTeam(ctx context.Context, c *cluster, leader *member) (t *team, err error) {
	t = &team{}
	if t.writer, err = openPrefix(ctx, c, leader, appPrefix(1), &traffic{}); err != nil {
		return nil, err
	}
	if t.follower, err = openPrefix(ctx, c, leader, appPrefix(1), &traffic{}); err != nil {
		t.writer.Close()
		return nil, err
	}
	if t.appender, err = newProducer(c.clientAddresses(leader), workload{}); err != nil {
		t.writer.Close()
		t.follower.Close()
		return nil, err
	}
	return t, nil
}

func (t *team) close() {
	t.writer.Close()
	t.follower.Close()
	t.appender.close()
}

// operate does each operation once, and adds its milliseconds to took. The delivery is timed from the start of the Put.
func (t *team) operate(ctx context.Context, took map[string][]float64) error {
	began := now()
	key, value := appPrefix(1)+"flag", fmt.Append(nil, int64(began))
	if _, err := t.writer.Put(ctx, key, value); err != nil {
		return err
	}
	took["Put"] = append(took["Put"], milliseconds(now()-began))
	for {
		view := t.follower.View()
		if e, _ := t.follower.Get(key); e.HasValue(value) {
			break
		}
		select {
		case <-view.Replaced():
		case <-ctx.Done():
			return errors.Join(errors.New("the write was not delivered"), context.Cause(ctx))
		}
	}
	took["delivery"] = append(took["delivery"], milliseconds(now()-began))
	began = now()
	err := t.appender.put(ctx, batch{data: value, valueBytes: len(value), keys: 1})
	took["append"] = append(took["append"], milliseconds(now()-began))
	return err
}
