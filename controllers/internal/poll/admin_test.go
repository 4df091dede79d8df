package poll

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestStatusTimeoutGrowsWhileTheOperatorWaitsForTheCPU(t *testing.T) {
	for wait, want := range map[time.Duration]time.Duration{0: time.Second, 300 * time.Millisecond: 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := withStatusTimeout(t.Context(), func() { time.Sleep(wait) })
			defer cancel()
			<-ctx.Done()
			if got := time.Since(began); got != want {
				t.Errorf("with waits of %v for the CPU, the timeout is %v, want %v", wait, got, want)
			}
		})
	}
}

func TestSilentPodsTimeOutAfterASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAdmin(func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		began, pod := time.Now(), Target{IP: "10.0.0.1"}
		if got, _ := a.Look(t.Context(), []Target{pod, pod}); got[0] != nil || got[1] != nil || time.Since(began) != time.Second {
			t.Errorf("the members' responses are %v after %v", got, time.Since(began))
		}
		if got := a.Backup(t.Context(), pod); got != nil || time.Since(began) != 2*time.Second {
			t.Errorf("the backup's response is %v after %v in all", got, time.Since(began))
		}
	})
}
