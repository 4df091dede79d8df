package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSystemsTakeTurns(t *testing.T) {
	chosen, err := chooseScenarios("gap=rolling,writers=1")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, each := range schedule(2, chosen, []entrant{{name: "hashicorp", kind: hashicorpKind}, {name: "new", kind: oursKind}}) {
		got = append(got, each.scenario.name+" "+each.entrant.name)
	}
	want := []string{"writers=1 hashicorp", "writers=1 new", "gap=rolling new", "writers=1 new", "writers=1 hashicorp", "gap=rolling new"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestKafkaComesLastAndWritesBeforeItLosesANode(t *testing.T) {
	chosen, err := chooseScenarios("gap=kill,gap=silent,writers=1")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, each := range schedule(2, chosen, []entrant{{name: "kafka", kind: kafkaKind}, {name: "nats", kind: natsKind}}) {
		got = append(got, each.scenario.name+" "+each.entrant.name)
	}

	want := []string{
		"writers=1 nats", "gap=kill nats", "writers=1 nats", "gap=kill nats",
		"writers=1 kafka", "writers=1 kafka", "gap=kill kafka", "gap=kill kafka",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestTheReleaseMeasuresEveryScenario(t *testing.T) {
	script, err := os.ReadFile("release")
	if err != nil {
		t.Fatal(err)
	}
	var measured, all, ofKafka []string
	for _, match := range regexp.MustCompile(`(?m)^measure (\S+)`).FindAllStringSubmatch(string(script), -1) {
		measured = append(measured, strings.Split(match[1], ",")...)
	}
	for _, s := range allScenarios() {
		if slices.Contains(s.kinds, consulKind) {
			continue // the script serve measures their whole family
		}
		all = append(all, s.name)
		if slices.Contains(s.kinds, kafkaKind) {
			ofKafka = append(ofKafka, s.name)
		}
	}
	if want := "\nmeasure_kafka " + strings.Join(ofKafka, " ") + "\n"; !strings.Contains(string(script), want) {
		t.Errorf("the script lacks the line %q", want)
	}

	slices.Sort(measured)
	slices.Sort(all)
	if diff := cmp.Diff(all, measured); diff != "" {
		t.Error(diff)
	}
}

func TestOnlyScenariosWithKafkaNATSOrTheFloorLackTLS(t *testing.T) {
	for _, s := range allScenarios() {
		has := func(kinds ...kind) bool {
			return slices.ContainsFunc(kinds, func(k kind) bool { return slices.Contains(s.kinds, k) })
		}
		if s.plaintext && !has(kafkaKind, natsKind, floorKind) {
			t.Errorf("%s lacks TLS, which is the default", s.name)
		}
		if !s.plaintext && has(kafkaKind, kafkaFlushKind, hashicorpKind, floorKind) {
			t.Errorf("%s would be recorded with TLS, which one of its systems lacks", s.name)
		}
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
		`-systems "our"`:              {systems: "hashicorp,our"},
		"has no jar of Apache Kafka":  {systems: "kafka", kafka: t.TempDir()},
	} {
		if _, err := chooseEntrants(&o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
