package server

import (
	"bufio"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

func TestRefusalsAtTheLimitOfProducersAreCounted(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		conn := c.mustConnect(m.Listeners[config.Client])
		responses := bufio.NewReader(conn)
		const atOnce = 50
		for first := int64(0); first < maxProducers; first += atOnce {
			var requests []byte
			for id := first; id < first+atOnce; id++ {
				requests = append(requests, produceOf(build(t, id, 0, 0, 1))...)
			}
			_, err := conn.Write(requests)
			for i := 0; i < atOnce && err == nil; i++ {
				_, err = transport.ReadFrame(responses)
			}
			if err != nil {
				t.Fatal(err)
			}
		}

		// Batches in flight count too, so the last few places are left.
		const counter = "quorum_refused_producers_total"
		before, refused := c.metric(m, counter), 0.0
		for id := range int64(2 * atOnce) {
			if got, _ := c.produceRaw(m, build(t, maxProducers+id, 0, 0, 1), -1); code(got.ErrorCode) == kerr.NotEnoughReplicas {
				refused++
			}
		}
		if counted := c.metric(m, counter) - before; refused < atOnce || counted != refused {
			t.Errorf("the member has refused %v new producers, and counted %v", refused, counted)
		}
		if logged := m.logs.with("Refused a new producer"); len(logged) != 1 {
			t.Errorf("logged %q, want one line", logged)
		}
	})
}
