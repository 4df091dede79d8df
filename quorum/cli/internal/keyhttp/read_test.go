package keyhttp

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyhttp/request"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestOnlyItsOwnKeysWakeARead(t *testing.T) {
	for _, c := range []struct {
		path, change string
		status       int
		body         string
	}{
		{path: "app/t/a?raw", change: "PUT app/t/a", status: 200, body: "new"},
		{path: "app/t/a?raw", change: "DELETE app/t/a", status: 404},
		{path: "app/t/c?raw", change: "PUT app/t/c", status: 200, body: "new"},
		{path: "app/t/?keys", change: "PUT app/t/", status: 200, body: `["app/t/","app/t/a","app/t/b"]`},
		{path: "app/t/?keys", change: "DELETE app/t/a", status: 200, body: `["app/t/b"]`}, // not the newest key
		{path: "app/t/?keys&stale", change: "DELETE app/t/?recurse", status: 404},
	} {
		t.Run(c.path+" "+c.change, func(t *testing.T) {
			withSidecar(t, Options{}, func(t *testing.T, p *process) {
				p.put("app/t/a=1", "app/t/b=2", "app/t=3")
				waiting := p.watch(c.path)
				p.put("app/u=4")
				p.expect("DELETE app/t", "", 200, "true")
				expectWaiting(t, waiting)

				p.expect(c.change, "new", 200, "true")
				expectWithin(t, time.Second, waiting, c.status, c.body)
			})
		})
	}
}

func TestAReadWaitsOnlyAtTheCurrentIndexAndForItsTime(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		p.put("app/a=1")
		for _, index := range []string{"0", "1", "18446744073709551615"} {
			expectWithin(t, time.Second, p.begin("GET app/a?raw&index="+index, ""), 200, "1")
		}

		waiting := p.watch("app/a?raw&wait=3s")
		expectWaiting(t, waiting)
		p.expectMetrics(`quorum_serve_waiting_reads{prefix="app/"} 1`)
		expectWithin(t, 2*time.Second, waiting, 200, "1")
	})
}

func TestAWatcherThatLeavesIsForgottenAndNoFailure(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		index := p.expect("GET app/?recurse", "", 404, "").index()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		p.send(ctx, "GET app/?recurse&index="+index, "")

		time.Sleep(time.Second)
		p.expectMetrics(`quorum_serve_waiting_reads{prefix="app/"} 0`, `quorum_serve_responses_total{code="503"} 0`)
	})
}

func TestWaitersKeepNothingOfThoseThatHaveLeft(t *testing.T) {
	ws := newWaiters()
	a, b := request.Selection{Key: "a/", Tree: true}, request.Selection{Key: "b/", Tree: true}
	left, stayed := ws.add(a), ws.add(b)
	ws.remove(a, left)

	ws.keyChanged("a/x")
	ws.keyChanged("b/x")
	if len(left.changed) != 0 || len(stayed.changed) != 1 {
		t.Errorf("the waiter that has left has %d signals, and the other %d", len(left.changed), len(stayed.changed))
	}
	ws.remove(b, stayed)
	if len(ws.bySelection)+len(ws.rootLengths) > 0 {
		t.Errorf("without waiters, the maps are %v and %v", ws.bySelection, ws.rootLengths)
	}
}

func TestAnIndexOutlastsTheSidecarButNotADeletion(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		p.put("app/a=1", "app/b=2")
		key, listing := p.expect("GET app/b", "", 200, "").index(), p.expect("GET app/?keys", "", 200, "").index()
		p.expect("DELETE app/a", "", 200, "true")
		p.stop()

		p = start(t, p.q, 8500, Options{})
		expectWithin(t, time.Second, p.begin("GET app/?keys&index="+listing, ""), 200, `["app/b"]`)
		p.expect("PUT app/b?cas="+key, "3", 200, "true")
	})
}

func TestARecreatedQuorumRepeatsNoIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		earlier := start(t, memquorum.Start(t, memquorum.Options{Voters: 1}), 8500, Options{})
		later := start(t, memquorum.Start(t, memquorum.Options{Voters: 1, ClusterID: "OTHERidAAAAAAAAAAAAAAA"}), 8500, Options{})
		earlier.put("app/a=old")
		later.put("app/a=new")

		index := earlier.expect("GET app/a", "", 200, "").index()
		expectWithin(t, time.Second, later.begin("GET app/a?raw&index="+index, ""), 200, "new")
		later.expect("PUT app/a?cas="+index, "lost", 200, "false")
	})
}
