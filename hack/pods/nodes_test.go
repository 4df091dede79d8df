//go:build e2e

package pods

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// clusterPath returns a path in the directory of the cluster in which the test runs.
func clusterPath(names ...string) string {
	return filepath.Join(os.Getenv("LOCALKUBE_STATE"), filepath.Join(names...))
}

// killNode kills a node of hack/localkube, with its kubelet and Pods.
func (s *suite) killNode(node string) error {
	file := clusterPath(node + ".pid")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	box, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	s.Printf("   $ kill -KILL %d   # %s, with all its pods", box, node)
	return syscall.Kill(box, syscall.SIGKILL)
}

// restartNodes starts the nodes that killNode has killed.
func (s *suite) restartNodes(ctx context.Context) error {
	s.Printf("   $ hack/localkube/up")
	if out, err := exec.CommandContext(ctx, "hack/localkube/up").CombinedOutput(); err != nil {
		return fmt.Errorf("hack/localkube/up: %w: %s", err, out)
	}
	return nil
}

// dropPackets makes an address of the cluster's network silent, as a machine without power is. A kill alone would
// close the connections of its processes, and their peers would notice at once.
func (s *suite) dropPackets(ctx context.Context, ip string) (undo func(), err error) {
	rules := fmt.Sprintf(`table ip power_failure {
		chain bridged { type filter hook prerouting priority raw; ip saddr %[1]s drop; ip daddr %[1]s drop; }
	}`, ip)
	s.Printf("   drop all packets of %s", ip)
	if _, err := s.Show(exec.CommandContext(ctx, "nft", rules)); err != nil {
		return nil, fmt.Errorf("nft: %w", err)
	}
	return sync.OnceFunc(func() {
		if _, err := s.Show(exec.CommandContext(context.WithoutCancel(ctx), "nft", "delete table ip power_failure")); err != nil {
			s.Printf("     nft: %v", err)
		}
	}), nil
}
