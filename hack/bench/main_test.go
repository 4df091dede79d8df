package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSystemsTakeTurns(t *testing.T) {
	chosen, err := chooseScenarios("join=log,writers=1")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, each := range schedule(2, chosen, []entrant{{name: "floor", kind: floorKind}, {name: "new", kind: oursKind}}) {
		got = append(got, each.scenario.name+" "+each.entrant.name)
	}
	want := []string{"writers=1 floor", "writers=1 new", "join=log new", "writers=1 new", "writers=1 floor", "join=log new"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestAPropertyWithANameIsForThatBinary(t *testing.T) {
	got, err := ourEntrants(oursKind, []string{"old=/a", "new=/b"}, []string{"new:x=1", "y=host:1"})
	if err != nil {
		t.Fatal(err)
	}
	want := []entrant{
		{"old", oursKind, quorum{program: "/a", properties: []string{"y=host:1"}}},
		{"new", oursKind, quorum{program: "/b", properties: []string{"y=host:1", "x=1"}}},
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(entrant{}, quorum{})); diff != "" {
		t.Error(diff)
	}
}

func TestFlagsThatWouldMixFiguresUpAreRefused(t *testing.T) {
	for want, o := range map[string]options{
		"two systems are called ours": {systems: "ours", quorums: []string{"/a", "/b"}},
		"no -quorum has that name":    {systems: "ours", quorums: []string{"/a"}, properties: []string{"new:x=1"}},
		`-systems "our"`:              {systems: "floor,our"},
	} {
		if _, err := chooseEntrants(&o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
