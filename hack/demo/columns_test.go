package main

import (
	"slices"
	"testing"
)

func TestColumnsOfKubectl(t *testing.T) {
	titles, values := columns("NAME     LEADER   VOTERS\norders   2        3/3\n")
	if !slices.Equal(titles, []string{"NAME", "LEADER", "VOTERS"}) || !slices.Equal(values, []string{"orders", "2", "3/3"}) {
		t.Errorf("%q %q", titles, values)
	}
}
