//go:build e2e

package ecosystem

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// All of the manual's examples use a quorum named orders.
const (
	orders    = "mq orders"
	members   = "kraft-operator.io/quorum=orders,app.kubernetes.io/component=member"
	voters    = members + ",kraft-operator.io/pool=voters"
	observers = members + ",kraft-operator.io/pool=observers"

	// nextImage has the same content as the operator's, but starts a rolling update.
	nextImage = "localhost/kraft-operator:2"
)

func (n namespace) patch(spec string) {
	n.t.Helper()
	n.kubectl("patch", "mq", "orders", "--type=merge", "--patch", spec)
}

func (n namespace) upgrade() {
	n.t.Helper()
	n.patch("spec: {image: '" + nextImage + "'}")
	n.awaitUpgrade()
}

func (n namespace) awaitUpgrade() {
	n.t.Helper()
	n.await("all voters run the new image", "pods -l "+voters, "{.items[*].spec.containers[0].image}",
		strings.TrimSpace(strings.Repeat(nextImage+" ", 3)))
	n.awaitCondition("the upgraded quorum is ready", orders, "Ready")
}

func (n namespace) secret(name string) map[string][]byte {
	n.t.Helper()
	var data map[string][]byte
	must(n.t, json.Unmarshal([]byte(n.value("secret "+name, "{.data}")), &data))
	return data
}

// client returns a client with a user's Secret.
func (n namespace) client(user string) *client.Client {
	n.t.Helper()
	dir := n.t.TempDir()
	for key, value := range n.secret("orders-user-" + user) {
		write(n.t, filepath.Join(dir, key), string(value))
	}
	c, err := client.Load(dir)
	must(n.t, err)
	return c
}

// traffic is one writer of a counter, and readers that follow it. None of them is ever restarted.
type traffic struct {
	n      namespace
	writer *client.Table
	tables []*client.Table
	stop   func()
}

func (n namespace) openTraffic(c *client.Client, readers int) *traffic {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	tr := &traffic{n: n, stop: func() {}}
	for range readers {
		table, err := c.OpenTable(ctx, nil, client.TableOptions{})
		must(n.t, err)
		n.t.Cleanup(table.Close)
		tr.tables = append(tr.tables, table)
	}
	tr.writer = tr.tables[0]
	n.t.Cleanup(func() { tr.stop() })
	return tr
}

// writeEvery changes the pause between two writes. A write that fails fails the test.
func (tr *traffic) writeEvery(pause time.Duration) {
	tr.stop()
	ctx, cancel := context.WithCancel(tr.n.t.Context())
	var writing sync.WaitGroup
	tr.stop = func() {
		cancel()
		writing.Wait()
	}
	writing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if _, err := tr.writer.Put(ctx, "counter", fmt.Append(nil, i)); err != nil && ctx.Err() == nil {
				tr.n.t.Errorf("write: %v", err)
				return
			}
			time.Sleep(pause)
		}
	})
}

// awaitReaders fails if a reader does not get a new record.
func (tr *traffic) awaitReaders() {
	t := tr.n.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	offset, err := tr.writer.Put(ctx, "mark", []byte("set"))
	must(t, err)
	eventually(t, fmt.Sprintf("all %d readers have offset %d", len(tr.tables), offset), func() error {
		for i, table := range tr.tables {
			if entry, _ := table.Get("mark"); entry.Offset != offset {
				return fmt.Errorf("reader %d is at %+v", i, table.Status())
			}
		}
		return nil
	})
}
