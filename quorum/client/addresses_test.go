package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestEmptyAddressesAreDropped(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := &client.Client{Dial: q.Net.Dial}
		for _, list := range [][]string{nil, {""}, {"", " "}} {
			_, ofTable := c.OpenTable(ctx, list, client.TableOptions{KeepTrying: true})
			_, ofLog := c.OpenLog(list, 0)
			_, ofDescribe := c.DescribeQuorum(ctx, list)
			if all := errors.Join(ofTable, ofLog, ofDescribe); strings.Count(fmt.Sprint(all), "no bootstrap server") != 3 || ctx.Err() != nil {
				t.Fatalf("%q: got %v, want three refusals at once", list, all)
			}
		}
		table, err := c.OpenTable(ctx, []string{"", q.Addresses(config.Client)[0], ""}, client.TableOptions{})
		if err != nil {
			t.Fatal(err)
		}
		table.Close()
	})
}

// The client reaches an observer through a published port, but not the voter at the address that it advertises.
func TestAnUnreachableAddressIsCalledAdvertisedUnlessTheCallerGaveIt(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1, Observers: 1}, func(t *testing.T, q *memquorum.Quorum) {
		const published = "published:9092"
		advertised := q.Addresses(config.Client)[0]
		c := &client.Client{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != published {
				// The Table may dial the observer just before the session has pooled its first connection. It then gets that
				// connection, unless the dial fails in no time.
				time.Sleep(time.Millisecond)
				return nil, errors.New("no route to host")
			}
			return q.Net.Dial(ctx, network, q.Members[1].Address(config.Client))
		}}
		for want, bootstrap := range map[bool][]string{true: {published}, false: {published, advertised}} {
			table, err := c.OpenTable(t.Context(), bootstrap, client.TableOptions{IdleTimeout: 10 * time.Second})
			if err != nil {
				t.Fatal(err)
			}
			_, err = table.Put(t.Context(), "k", []byte("v"))
			table.Close()
			if !strings.Contains(fmt.Sprint(err), advertised+": no route to host") || strings.Contains(err.Error(), "advertises this address") != want {
				t.Errorf("through %q: %v; want the source of the address: %t", bootstrap, err, want)
			}
		}
	})
}
