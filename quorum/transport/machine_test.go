package transport

import (
	"cmp"
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestWhenAMachineCountsAsSilent(t *testing.T) {
	const ms, lost = time.Millisecond, time.Hour
	for name, test := range map[string]struct {
		fetchTimeout, wait time.Duration   // by default 2 s and 500 ms
		roundTrip          time.Duration   // as the spare connection has measured it
		response           time.Duration   // when the Fetch gets one; 0: never
		handshakes         []time.Duration // how long each takes; further ones are lost
		err                error           // the result of those that are not lost
		observer           bool
		want               time.Duration // 0: it does not count as silent
		dials              int32
	}{
		"it is dead":                        {want: 1000 * ms, dials: 5},
		"it has no route":                   {handshakes: make([]time.Duration, 5), err: syscall.EHOSTUNREACH, want: 1000 * ms, dials: 5},
		"the fetch timeout is long":         {fetchTimeout: 6000 * ms, want: 3000 * ms, dials: 5},
		"the fetch timeout is short":        {fetchTimeout: 1000 * ms, wait: 100 * ms, want: 750 * ms, dials: 5},
		"the Fetch waits long":              {wait: 900 * ms, want: 1400 * ms, dials: 5},
		"it is far away":                    {roundTrip: 150 * ms, want: 1450 * ms, dials: 5},
		"it dies during a stall":            {handshakes: []time.Duration{10 * ms}, want: 1560 * ms, dials: 6},
		"an idle leader responds":           {response: 510 * ms},
		"a distant idle leader responds":    {roundTrip: 150 * ms, response: 660 * ms},
		"the response arrives in the check": {response: 980 * ms, dials: 5},
		"only the first handshake, slowly":  {response: 1400 * ms, handshakes: []time.Duration{420 * ms}, dials: 5},
		"only the last handshake":           {response: 1400 * ms, handshakes: []time.Duration{lost, lost, lost, lost, 10 * ms}, dials: 5},
		"this member has no descriptors":    {response: 1050 * ms, handshakes: []time.Duration{0}, err: syscall.EMFILE, dials: 1},
		"this member is an observer":        {observer: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := codec()
				var began atomic.Pointer[time.Time]
				to := destination(t, 1, serve(t, decoding(c, func(in *Inbound, r *wire.Request) error {
					began.Store(new(time.Now().Add(-ms))) // the latency of the network
					if test.response > 0 {
						time.AfterFunc(test.response-2*ms, func() { in.Reply(c.Encode(r, raft.FetchResponse{}, wire.Extra{})) })
					}
					return nil
				})))
				r := newPeers(t)
				silent := make(chan time.Duration, 10)
				r.peers.FetchTimeout = cmp.Or(test.fetchTimeout, 2000*ms)
				r.peers.OnSilent = func(raft.Destination) { silent <- time.Since(*began.Load()) }
				if r.peers.start(); !test.observer {
					r.peers.roundTrips[to.ID] = test.roundTrip
				}
				var dials atomic.Int32
				dial := r.peers.Dial
				r.peers.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
					if ctx.Value(handshakeOnlyKey{}) == nil {
						return dial(ctx, network, address)
					}
					takes := lost
					if i := int(dials.Add(1)) - 1; i < len(test.handshakes) {
						takes = test.handshakes[i] + time.Nanosecond
					}
					select {
					case <-ctx.Done():
						return nil, ctx.Err()
					case <-time.After(takes):
					}
					conn, _ := net.Pipe()
					return conn, test.err
				}
				r.peers.Send(raft.Send{Correlation: 1, To: to, Request: raft.FetchRequest{MaxWait: cmp.Or(test.wait, 500*ms)}}, nil)
				<-r.got
				var got time.Duration
				if len(silent) > 0 {
					got = (<-silent).Round(ms)
				}
				if got != test.want || dials.Load() != test.dials || len(silent) > 0 {
					t.Errorf("silent after %v and %d handshakes, and %d more times; want once after %v and %d", got, dials.Load(), len(silent), test.want, test.dials)
				}
			})
		})
	}
}
