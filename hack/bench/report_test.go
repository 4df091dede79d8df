package main

import (
	"testing"
)

func TestBenchmarkLineHasAllFigures(t *testing.T) {
	want := "BenchmarkLog/writers=1/system=new 1 0.5 p50-ms 136600 values/s"
	if got := benchmarkLine("writers=1", "new", figures{rate: 136600, p50: 0.5}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
