//go:build linux

package netlab

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Line is the way between a Host and the isolated program. The kernel's netem is not available everywhere, so a process carries the packets.
type Line struct {
	RoundTrip time.Duration
	// ConnectionMbit limits each connection from the host, as if each ended at a receiver of its own. 0 is no limit.
	ConnectionMbit int
}

const (
	packetBytes = 1500
	// receiverQueue is the longest time that a packet waits for Line.ConnectionMbit.
	receiverQueue = 100 * time.Millisecond
	// linePackets is how many packets of one connection can be on their way. It covers the largest window of the benchmarks.
	linePackets = 1024
)

// SetLine routes the host's traffic to and from the isolated program over a line, until the host is closed. Call it at most once.
func (h *Host) SetLine(ctx context.Context, line Line) error {
	near, far := "near"+h.port, "far"+h.port
	nearEnd, err := openTunnel(near)
	if err != nil {
		return err
	}
	farEnd, err := openTunnel(far)
	if err != nil {
		return errors.Join(err, nearEnd.Close())
	}
	var carrying sync.WaitGroup
	carrying.Go(func() { carry(nearEnd, farEnd, Line{RoundTrip: line.RoundTrip}) })
	carrying.Go(func() { carry(farEnd, nearEnd, line) })
	h.closeLine = func() {
		_, _ = nearEnd.Close(), farEnd.Close()
		carrying.Wait()
	}
	err = run(ctx, nil, fmt.Sprintf("ip link set %s netns %d", far, h.holder.Process.Pid), "ip link set "+near+" txqueuelen 10000 up",
		fmt.Sprintf("ip route add %s dev %s src %s", h.IP, near, BridgeIP))
	if err != nil {
		return err
	}
	return run(ctx, h.Command(), "ip link set "+far+" txqueuelen 10000 up", fmt.Sprintf("ip route add %s dev %s src %s%s", BridgeIP, far, h.IP, h.routeOptions))
}

func openTunnel(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, fmt.Errorf("name the device %s: %w", name, err)
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(fmt.Errorf("create the device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

type packet struct {
	due  time.Time
	data []byte
}

// connection is the packets of one TCP connection on their way.
type connection struct {
	packets chan packet
	emptyAt time.Time // of the receiver's queue
}

// carry copies packets in one direction until from is closed.
func carry(from, to *os.File, line Line) {
	const portsAt = 20 // after the header of IPv4
	connections := map[uint32]*connection{}
	var delivering sync.WaitGroup
	defer func() {
		for _, c := range connections {
			close(c.packets)
		}
		delivering.Wait()
	}()
	for {
		data := make([]byte, packetBytes)
		n, err := from.Read(data)
		if err != nil {
			return
		}
		ports := binary.BigEndian.Uint32(data[portsAt:])
		c := connections[ports]
		if c == nil {
			c = &connection{packets: make(chan packet, linePackets)}
			connections[ports] = c
			delivering.Go(func() { deliver(c.packets, to) })
		}
		c.send(data[:n], line)
	}
}

// send drops the packet if a queue is full.
func (c *connection) send(data []byte, line Line) {
	leaves := time.Now()
	if line.ConnectionMbit > 0 {
		wait := max(time.Until(c.emptyAt), 0)
		if wait > receiverQueue {
			return
		}
		leaves = leaves.Add(wait + time.Duration(len(data)*8)*time.Microsecond/time.Duration(line.ConnectionMbit))
		c.emptyAt = leaves
	}
	select {
	case c.packets <- packet{due: leaves.Add(line.RoundTrip / 2), data: data}:
	default:
	}
}

func deliver(packets <-chan packet, to *os.File) {
	for p := range packets {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // it fails while the device is down
	}
}
