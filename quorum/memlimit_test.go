package main

import (
	"testing"
	"testing/fstest"
)

func TestContainerMemory(t *testing.T) {
	for _, c := range []struct {
		file, text string
		want       int64
	}{
		{"memory.max", "536870912\n", 512 << 20},
		{"memory.max", "max\n", 0},
		{"memory/memory.limit_in_bytes", "536870912\n", 512 << 20},
		{"cpu.max", "100000\n", 0},
	} {
		if got, ok := containerMemory(fstest.MapFS{c.file: {Data: []byte(c.text)}}); got != c.want || ok != (c.want > 0) {
			t.Errorf("%s with %q: got %d, %v, want %d", c.file, c.text, got, ok, c.want)
		}
	}
}
