package main

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTableHoldsMediansToTheirGoals(t *testing.T) {
	peer, absent := cell{entrant: "etcd"}, cell{entrant: "floor"}
	chosen := []scenario{
		{name: "a", title: "A", rows: []row{show(rate, atLeast(1, absent), atLeast(1.1, peer)), show(p99), show(p50, atMost(1, peer))}},
		{name: "b", title: "B", rows: []row{show(p50, atMost(1, cell{scenario: "a"}).of(bareKind)), show(rate, atLeast(30, cell{}))}},
	}
	r := results{}
	r.add("a", "etcd", figures{rate: 1000, p50: 0.5})
	for _, each := range []float64{9000, 100, 1200} {
		r.add("a", "new", figures{rate: each, p50: 0.75})
	}
	r.add("b", "new", figures{rate: 29, p50: 1.5})
	want := `
| scenario | figure         | etcd  | new                  | goal                      |
|----------|----------------|-------|----------------------|---------------------------|
| A        | values/s       | 1,000 | 1,200 (–, 1.20× met) | ≥ 1 × floor, ≥ 1.1 × etcd |
|          | commit p50, ms | 0.50  | 0.75 (1.50× missed)  | ≤ 1 × etcd                |
| B        | commit p50, ms |       | 1.50 (2.00×)         | ≤ 1 × a (bare)            |
|          | values/s       |       | 29.0 (missed)        | ≥ 30                      |
`
	got := r.table(chosen, []entrant{{name: "floor", kind: floorKind}, {name: "etcd", kind: etcdKind}, {name: "new", kind: oursKind}})
	if diff := cmp.Diff(want[1:], got); diff != "" {
		t.Error(diff)
	}
}

func TestBenchmarkLineHasAllFigures(t *testing.T) {
	want := "BenchmarkLog/writers=1/system=new 1 0.5 p50-ms 136600 values/s"
	if got := benchmarkLine("writers=1", "new", figures{rate: 136600, p50: 0.5}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
