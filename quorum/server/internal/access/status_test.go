package access

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestPlainCallersAreBoundedAndForgotten(t *testing.T) {
	var p plainCallers
	now := time.Now()
	for i := range 1000 {
		p.add(fmt.Sprintf("[2001:db8::%x]:1", i), now)
	}
	p.add("192.0.2.1:1", now.Add(time.Hour))
	p.add("192.0.2.1:2", now.Add(time.Hour))
	if got := len(p.list(now)); got != plainCallersMax {
		t.Errorf("%d are kept, want %d", got, plainCallersMax)
	}
	if got := p.list(now.Add(plainCallersTTL + time.Minute)); !slices.Equal(got, []string{"192.0.2.1"}) {
		t.Errorf("a day later: %v", got)
	}
}
