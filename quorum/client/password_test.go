package client_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// passwordApp is a program with a Table, whose password file can change.
type passwordApp struct {
	q        *memquorum.Quorum
	table    *client.Table
	password atomic.Value
	dials    atomic.Int32
}

func startPasswordApp(t *testing.T, voters int) *passwordApp {
	t.Helper()
	app := &passwordApp{q: memquorum.Start(t, memquorum.Options{Voters: voters, TLS: true})}
	app.password.Store(memquorum.Password)
	settings := app.q.ClientTLS(false)
	c := &client.Client{
		Bootstrap: app.q.Addresses(config.Client),
		GetSecurity: func() *client.Security {
			return &client.Security{TLS: settings, User: memquorum.User, Password: app.password.Load().(string)}
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			app.dials.Add(1)
			return app.q.Net.Dial(ctx, network, address)
		},
	}

	var err error
	if app.table, err = c.OpenTable(t.Context(), nil, client.TableOptions{KeepTrying: true}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(app.table.Close)
	return app
}

// recovery returns how long the Table takes to follow the quorum again.
func (app *passwordApp) recovery() time.Duration {
	began := time.Now()
	for app.table.Status().Err != nil && time.Since(began) < time.Minute {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(began)
}

func TestATableWithAnEndedPasswordLogsInRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := startPasswordApp(t, 1)
		app.q.ReplacePassword("another")
		time.Sleep(time.Minute)

		app.dials.Store(0)
		time.Sleep(2 * time.Minute)
		if got := app.dials.Load(); got < 3 || got > 9 {
			t.Errorf("got %d logins in two minutes, want one in 15 to 30 s", got)
		}
		if err := app.table.Status().Err; !client.IsRefusal(err) {
			t.Errorf("between two logins, the status has %v, want the refusal", err)
		}
	})
}

func TestATableRecoversSoonAfterARefusedLogin(t *testing.T) {
	deliverPassword := func(app *passwordApp) { app.password.Store("another") }
	restorePassword := func(app *passwordApp) { app.q.ReplacePassword(memquorum.Password) }
	for name, c := range map[string]struct {
		refusal time.Duration
		repair  func(*passwordApp)
		within  time.Duration
	}{
		"its file has the new password":         {refusal: 2 * time.Minute, repair: deliverPassword, within: 3 * time.Second},
		"the members accept it soon":            {refusal: time.Second, repair: restorePassword, within: 7 * time.Second},
		"the members accept it after an outage": {refusal: 2 * time.Minute, repair: restorePassword, within: 31 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				app := startPasswordApp(t, 1)
				app.q.ReplacePassword("another")
				time.Sleep(c.refusal)
				if err := app.table.Status().Err; !client.IsRefusal(err) {
					t.Fatalf("the status has %v, want a refusal", err)
				}

				c.repair(app)
				if took := app.recovery(); took > c.within {
					t.Errorf("the Table has recovered after %v, want at most %v", took, c.within)
				}
			})
		})
	}
}

func TestOnlyATableWithTheOldFileCountsAsAUserOfThePreviousPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := startPasswordApp(t, 1)
		counts := func() bool {
			_, metrics := app.q.Members[0].Get("/metrics")
			return !strings.Contains(metrics, `quorum_previous_password_connections{user="app"} 0`)
		}
		writeForAReview := func() {
			t.Helper()
			for range 17 {
				time.Sleep(time.Minute)
				write(t, app.table, "k=v")
			}
		}

		app.q.RotatePassword("next")
		app.dials.Store(0)
		writeForAReview()
		if !counts() || app.dials.Load() == 0 {
			t.Errorf("with the old file, the Table counts: %t, after %d more logins", counts(), app.dials.Load())
		}

		app.password.Store("next")
		writeForAReview()
		if counts() {
			t.Error("with the new file, the Table still counts")
		}

		app.dials.Store(0)
		writeForAReview()
		if got := app.dials.Load(); got != 0 {
			t.Errorf("with the current password, the Table has logged in %d more times", got)
		}
	})
}
