package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

var errNoCgroup = errors.New("a CPU limit needs root and the cgroup controller cpu")

// limitCPU puts a member and its later processes into a cgroup with a quota, as the kubelet does for a container's limit.
func (c *cluster) limitCPU(m *member, millicores int) error {
	const periodMicros = 100_000
	quota := strconv.Itoa(millicores * periodMicros / 1000)
	// The weight lets the member have its quota even while the readers' process wants all CPUs.
	root, files := "/sys/fs/cgroup", map[string]string{"cpu.max": fmt.Sprint(quota, " ", periodMicros), "cpu.weight": "400"}
	if _, err := os.Stat(root + "/cpu/cpu.cfs_quota_us"); err == nil { // cgroups v1, whose default period is the same
		root, files = root+"/cpu", map[string]string{"cpu.cfs_quota_us": quota, "cpu.shares": "4096"}
	}
	dir := filepath.Join(root, fmt.Sprintf("%s-%d", filepath.Base(c.dir), m.ID))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fmt.Errorf("%w: %w", errNoCgroup, err)
	}
	m.cgroup = dir
	for name, value := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(value), 0o600); err != nil {
			return fmt.Errorf("%w: %w", errNoCgroup, err)
		}
	}
	return os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(m.process.Pid)), 0o600)
}

// inCgroup returns a command line that starts in the member's cgroup, if it has one.
func (m *member) inCgroup(args []string) []string {
	if m.cgroup == "" {
		return args
	}
	return append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, m.cgroup}, args...)
}
