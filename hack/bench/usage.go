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
	switches    int64 // context switches
	calls       int64 // read and write system calls, without fsync, futex and epoll
	residentKiB int64
	dirtied     int64 // bytes of the page cache; a page counts whole, however large it is
}

// usageOf reads /proc. Counters that the kernel lacks are 0.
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
		var reads, writes, resident, dirtied int64
		scan(dir+"io", "syscr:", &reads)
		scan(dir+"io", "syscw:", &writes)
		scan(dir+"status", "VmRSS:", &resident)
		scan(dir+"io", "\nwrite_bytes:", &dirtied)
		u.dirtied += dirtied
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

// writtenToDisk is the number of bytes that all processes have written to the device that holds dir, or 0 if that is unknown.
func writtenToDisk(dir string) int64 {
	var st syscall.Stat_t
	if syscall.Stat(dir, &st) != nil {
		return 0
	}
	var skip, sectors int64
	major, minor := st.Dev>>8&0xfff, st.Dev&0xff|st.Dev>>12&0xfff00
	scan(fmt.Sprintf("/sys/dev/block/%d:%d/stat", major, minor), "", &skip, &skip, &skip, &skip, &skip, &skip, &sectors)
	return sectors * 512
}

func inMemory(dir string) bool {
	const tmpfs = 0x01021994
	var fs syscall.Statfs_t
	return syscall.Statfs(dir, &fs) == nil && fs.Type == tmpfs
}
