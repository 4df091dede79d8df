package main

import (
	"slices"
	"strings"
	"testing"
)

func TestHeadlinesHaveTheMeasuredFigures(t *testing.T) {
	got := published{files: parsed(t, onXeon), quorum: parsedAsIs(t, onXeon+`
BenchmarkLog/gap=kill/system=ours 1 21 gap-ms
BenchmarkLog/gap=kill/system=etcd 1 1664 gap-ms`)}.headlines()

	if want := "resume after 21 ms. On its default timeouts, etcd takes 1,664 ms (without TLS).\n"; !strings.Contains(got, want) {
		t.Errorf("the headlines lack %q:\n%s", want, got)
	}
}

func TestHeadlinesAreHighlightsAndEndWithOurWorstFigure(t *testing.T) {
	r, err := readResults("../results/quorum.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range headlines {
		if !slices.ContainsFunc(highlights, func(other highlight) bool { return other.row.label == h.row.label && other.ours == h.ours }) {
			t.Errorf("add %q to the highlights", h.row.label)
		}
	}

	worst, last := r.allDeficits()[0], headlines[len(headlines)-1]
	if last.row.label != worst.row.label || worst.peer != etcd {
		t.Errorf("end the headlines with %q: %s is %.1f times better", worst.row.label, worst.peer.title, worst.factor)
	}
}
