package filesync

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestTheLogNamesACertificateThatLacksTheLeadersName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3, TLS: true, Properties: []string{"client.read.replicas=leader"}})
		leader := q.Leader()
		q.Net.Redirect(leader.Address(config.Client), netip.AddrPortFrom(q.Members[(leader.ID+1)%3].IP, 9092))

		dir, err := keyfiles.Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()

		var log strings.Builder
		c := &client.Client{Dial: q.Net.Dial, Security: &client.Security{TLS: q.ClientTLS(true)}}
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		Run(ctx, Options{
			Dir: dir, Timeout: 3 * time.Second, Log: slog.New(slog.NewTextHandler(&log, nil)),
			Open: func(ctx context.Context, _ client.Position) (*client.Table, error) {
				return c.OpenTable(ctx, q.Addresses(config.Client), client.TableOptions{AllowStale: true})
			},
		}, nil)

		if !strings.Contains(log.String(), ", not "+leader.Host) {
			t.Errorf("the log does not name the certificate:\n%s", &log)
		}
	})
}
