//go:build linux

// Package netlab gives processes a network with a limited rate: each Host is a network namespace on a bridge, and sends through
// tc tbf, which the bandwidth plugin of CNI also uses. It needs root, and the programs ip, tc and nsenter.
//
// The program first starts a copy of itself with Isolated. The bridge is in the namespace of that copy, so the machine's own
// network is never changed, and everything is gone when the processes exit.
//
// Others may not rely on this package: it may change with any release.
package netlab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// BridgeIP is the address of the isolated program. What it sends is not limited.
	BridgeIP = "10.77.0.1"
	// Queue is the longest time that a packet waits at a Host.
	Queue = 25 * time.Millisecond

	outerVariable = "NETLAB_OUTER_NAMESPACE"
)

// ErrUnavailable means that this machine cannot limit a link.
var ErrUnavailable = errors.New("a limited link needs root and the programs ip, tc and nsenter")

// Isolated returns a command that runs this program with other arguments in a new network namespace.
func Isolated(ctx context.Context, args ...string) (*exec.Cmd, error) {
	if os.Getuid() != 0 {
		return nil, ErrUnavailable
	}
	for _, program := range []string{"ip", "tc", "nsenter"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := inNewNamespace(ctx, self, args...)
	cmd.Env = append(os.Environ(), outerVariable+"="+namespace(), "NO_PROXY=*") // no proxy can be reached from there
	return cmd, nil
}

// Inside reports whether this process was started by Isolated.
func Inside() bool {
	outer, own := os.Getenv(outerVariable), namespace()
	return outer != "" && own != "" && outer != own
}

// SetUp creates the bridge and starts the loopback interface. The isolated program calls it once.
func SetUp(ctx context.Context) error {
	if !Inside() {
		return ErrUnavailable
	}
	return run(ctx, nil, "ip link set lo up", "ip link add name br0 type bridge", "ip addr add "+BridgeIP+"/24 dev br0", "ip link set br0 up")
}

// Host is a network namespace with one interface on the bridge.
type Host struct {
	IP string

	holder *exec.Cmd // keeps the namespace alive while no other process is in it
	port   string    // its interface on the bridge

	routeOptions string // for ip route, with a leading space
	closeLine    func() // nil without a Line
}

// NewHost creates the host with a number from 0 to 200. It has no limit until SetRate is called.
func NewHost(ctx context.Context, number int) (*Host, error) {
	if !Inside() {
		return nil, ErrUnavailable
	}
	h := &Host{IP: fmt.Sprint("10.77.0.", 10+number), holder: inNewNamespace(context.WithoutCancel(ctx), "sleep", "infinity")}
	if err := h.holder.Start(); err != nil {
		return nil, err
	}
	h.port = fmt.Sprint("v", h.holder.Process.Pid)
	// The same number always gets the same MAC address, because the bridge's namespace remembers those of earlier hosts.
	err := run(ctx, nil,
		fmt.Sprintf("ip link add name %s type veth peer name eth0 address 02:00:00:00:00:%02x netns %d", h.port, number, h.holder.Process.Pid),
		"ip link set "+h.port+" master br0 up")
	if err == nil {
		err = run(ctx, h.Command(), "ip link set lo up", "ip addr add "+h.IP+"/24 dev eth0", "ip link set eth0 up")
	}
	if err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

// Command returns a command line that runs a program on the host. The program keeps the process ID.
func (h *Host) Command(args ...string) []string {
	return append([]string{"nsenter", "--net", "--target", strconv.Itoa(h.holder.Process.Pid)}, args...)
}

// SetRate limits what the host sends.
func (h *Host) SetRate(ctx context.Context, mbit int) error {
	return run(ctx, h.Command(), fmt.Sprintf("tc qdisc replace dev eth0 root tbf rate %dmbit burst 64k latency %dms", mbit, Queue.Milliseconds()))
}

// SetCongestionControl sets the algorithm for the host's new connections. Call it before SetLine. It changes the route, because a
// namespace's default can only be one of the few algorithms that the machine allows to all users.
func (h *Host) SetCongestionControl(ctx context.Context, name string) error {
	h.routeOptions = " congctl " + name
	return run(ctx, h.Command(), "ip route replace 10.77.0.0/24 dev eth0 src "+h.IP+h.routeOptions)
}

// Disconnect drops all packets to and from the host from now on. Neither side gets an error.
func (h *Host) Disconnect(ctx context.Context) error {
	return run(ctx, nil, "ip link set "+h.port+" nomaster")
}

// Sent returns the bytes that the host has sent, including the headers of packets.
func (h *Host) Sent() (int64, error) {
	const sentColumn = 8
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", h.holder.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, line, _ := strings.Cut(string(table), "eth0:")
	columns := strings.Fields(line)
	if len(columns) <= sentColumn {
		return 0, fmt.Errorf("host %s has no interface eth0", h.IP)
	}
	return strconv.ParseInt(columns[sentColumn], 10, 64)
}

// Retransmitted returns how many TCP segments the host has sent again.
func (h *Host) Retransmitted() (int64, error) {
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/snmp", h.holder.Process.Pid))
	if err != nil {
		return 0, err
	}
	// A line with the names is followed by one with the values.
	_, rest, _ := strings.Cut(string(table), "\nTcp:")
	names, rest, _ := strings.Cut(rest, "\nTcp:")
	column, values := slices.Index(strings.Fields(names), "RetransSegs"), strings.Fields(rest)
	if column < 0 || column >= len(values) {
		return 0, fmt.Errorf("host %s does not count retransmissions", h.IP)
	}
	return strconv.ParseInt(values[column], 10, 64)
}

// Close takes the host off the bridge. Its namespace ends with its last process.
func (h *Host) Close() {
	if h.closeLine != nil {
		h.closeLine()
	}
	// Closed sockets can keep the namespace alive for minutes, and it would go on answering at its address.
	_ = exec.Command("ip", "link", "delete", h.port).Run() //nolint:noctx,gosec // it must run after the context has ended
	_ = h.holder.Process.Kill()
	_ = h.holder.Wait() // it was killed
}

func inNewNamespace(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// namespace identifies the network namespace of this process. It is empty if that is not known.
func namespace() string {
	name, _ := os.Readlink("/proc/self/ns/net")
	return name
}

// run runs command lines in order, each after the words of prefix.
func run(ctx context.Context, prefix []string, lines ...string) error {
	for _, line := range lines {
		args := slices.Concat(prefix, strings.Fields(line))
		if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil { //nolint:gosec // fixed programs
			return fmt.Errorf("%s: %w: %s", line, err, strings.TrimSpace(string(out)))
		}
	}
	return nil
}
