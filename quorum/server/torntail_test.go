package server

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// ST-03: a follower that was killed during a write finds half a batch at the end of its log. It
// truncates it, logs the position, and catches up.
func TestStartsOnATornTailAndCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		leader := c.leader()
		follower := c.members[(int(leader.ID)+1)%3]
		client := c.client()
		for i := range 10 {
			c.append(client, keyed("k", fmt.Sprint(i)))
		}
		c.killMember(follower)
		segment := filepath.Join(follower.Dir, topic+"-0", "00000000000000000000.log")
		raw := c.readFile(segment)
		// A partial copy of the last batch stands for the interrupted write.
		var last int
		for b, err := range record.All(raw) {
			if err != nil {
				t.Fatal(err)
			}
			last = len(raw) - b.Size
		}
		found, err := inspect.Verify(c.disk, follower.Dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		torn := slices.Concat(raw, raw[last:len(raw)-10])
		c.writeFile(segment, torn)
		c.append(client, keyed("k", "while it was away"))
		c.start(follower)
		c.leader()
		said := follower.logs.with("Truncated a torn write at the end of the log")
		if want := fmt.Sprintf("position=%d bytes=%d offset=%d ", len(raw), len(torn)-len(raw), found.Logs[0].End); len(said) != 1 || !strings.Contains(said[0], want) {
			t.Errorf("said %q, want %s", said, want)
		}
		c.append(client, keyed("k", "after"))
		c.await("the follower to have all", func() bool {
			a, b := c.status(leader), c.status(follower)
			return a != nil && b != nil && b.LogEndOffset == a.LogEndOffset && b.HighWatermark == a.HighWatermark
		})
		c.stop(follower)
		if got := follower.logs.with("level=ERROR"); len(got) > 0 {
			t.Errorf("errors: %s", got)
		}
		client.Close()
		for _, m := range c.others(follower) {
			c.stop(m)
		}
		want := c.readFile(filepath.Join(leader.Dir, topic+"-0", "00000000000000000000.log"))
		if got, err := vfs.ReadFile(c.disk, segment); err != nil || !strings.HasPrefix(string(want), string(got)) || !strings.HasPrefix(string(got), string(raw)) {
			t.Errorf("the follower has %d bytes of log, the leader %d, and they differ: %v", len(got), len(want), err)
		}
	})
}
