package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// usage is what the kernel has counted for some processes.
type usage struct {
	cpu         time.Duration
	switches    int64 // how often a thread was given a processor
	calls       int64 // of the families of read and write; fsync, futex and epoll are not among them
	residentKiB int64
	written     int64 // bytes of the page cache that it made dirty
}

// usageOf reads /proc. What a kernel does not count is 0.
func usageOf(pids ...int) (u usage) {
	for _, pid := range pids {
		dir := fmt.Sprintf("/proc/%d/", pid)
		threads, _ := filepath.Glob(dir + "task/*/schedstat") // in nanoseconds, where stat has ticks of 10 ms
		for _, file := range threads {
			var ran, waited, switches int64
			scan(file, "", &ran, &waited, &switches)
			u.cpu += time.Duration(ran)
			u.switches += switches
		}
		var reads, writes, resident, written int64
		scan(dir+"io", "syscr:", &reads)
		scan(dir+"io", "syscw:", &writes)
		scan(dir+"status", "VmRSS:", &resident)
		scan(dir+"io", "\nwrite_bytes:", &written)
		u.written += written
		u.calls += reads + writes
		u.residentKiB += resident
	}
	return u
}

func scan(file, after string, numbers ...any) {
	text, _ := os.ReadFile(file)
	_, rest, _ := strings.Cut(string(text), after)
	_, _ = fmt.Sscan(rest, numbers...)
}

func inMemory(dir string) bool {
	const tmpfs = 0x01021994
	var fs syscall.Statfs_t
	return syscall.Statfs(dir, &fs) == nil && fs.Type == tmpfs
}
