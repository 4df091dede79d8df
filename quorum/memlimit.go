package main

import (
	"io/fs"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
)

// limitMemory makes the garbage collector respect the container's memory limit, unless GOMEMLIMIT is set. By default the heap
// grows to twice its live size, which thousands of TLS connections can push past that limit.
func limitMemory() {
	if _, set := os.LookupEnv("GOMEMLIMIT"); set {
		return
	}
	if limit, ok := containerMemory(os.DirFS("/sys/fs/cgroup")); ok {
		debug.SetMemoryLimit(limit / 10 * 8) // the rest is for the binary and for socket buffers
	}
}

// containerMemory reads the limit of cgroup v2 or v1. Without a limit, v2 says "max" and v1 a number too large to matter.
func containerMemory(cgroup fs.FS) (bytes int64, ok bool) {
	for _, file := range []string{"memory.max", "memory/memory.limit_in_bytes"} {
		if text, err := fs.ReadFile(cgroup, file); err == nil {
			bytes, err = strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
			return bytes, err == nil && bytes > 0
		}
	}
	return 0, false
}
