package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

func TestTheEnvironmentGivesOnlyADefaultForTheShutdownDelay(t *testing.T) {
	withVariable := func(value string) *Env {
		return &Env{LookupEnv: func(name string) (string, bool) { return value, name == config.ShutdownDelayVariable }}
	}
	for want, inFile := range map[time.Duration]*time.Duration{15 * time.Second: nil, 0: new(time.Duration(0))} {
		cfg := &config.Config{ShutdownDelay: inFile}
		if err := defaultShutdownDelay(withVariable("15s"), cfg); err != nil || cfg.ShutdownDelay == nil || *cfg.ShutdownDelay != want {
			t.Errorf("got the delay %v and the error %v, want %v", cfg.ShutdownDelay, err, want)
		}
	}

	for _, invalid := range []string{"15000", "-1s"} {
		if err := defaultShutdownDelay(withVariable(invalid), &config.Config{}); err == nil || !strings.Contains(err.Error(), "such as 15s") {
			t.Errorf("%s: got %v, want an error with an example", invalid, err)
		}
	}
}

func TestDevStopsAtOnceWithClientsAttached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "dev", "-o", "json", "--voters", "3", "--dir", t.TempDir())
		for _, address := range c.addresses(t).Client {
			conn, err := memnet.For(t).Dial(t.Context(), "tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
		}
		time.Sleep(time.Second)

		began := time.Now()
		c.stop(t)
		if took := time.Since(began); took > 400*time.Millisecond {
			t.Errorf("it stopped %v after Ctrl-C", took)
		}
	})
}
