package main

import "testing"

func TestFloorAcknowledgesWhatTwoHaveSynced(t *testing.T) {
	acknowledged := 0
	block := []proposal{{done: func(error) { acknowledged++ }}}
	leader := &floorLeader{waiting: [][]proposal{block, block}}
	for i, step := range []struct{ member, want int }{{1, 0}, {1, 0}, {0, 1}, {2, 1}, {2, 2}, {0, 2}} {
		if leader.confirm(step.member); acknowledged != step.want {
			t.Fatalf("step %d: %d are acknowledged, want %d", i, acknowledged, step.want)
		}
	}
}
