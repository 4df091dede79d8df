package memnet

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// CPU is what a host's work costs. Computing takes no time in a bubble, so without it no test could overload a host. A host
// does one piece of work at a time, in the order of arrival, so a burst of handshakes delays all that it sends.
type CPU struct {
	// Handshake is the cost of one side of a TLS handshake. The connection's first Write blocks until it is paid.
	Handshake time.Duration
	// Message is the cost of any other Write. It only delays the data, since the caller may hold a mutex.
	Message time.Duration
}

// Usage counts what a host has done.
type Usage struct {
	Dials      int           // including those that failed
	Handshakes int           // TLS handshakes that it has computed, as a client or as a server
	Busy       time.Duration // the cost of all its work

	PeerHandshakes int // TLS handshakes that its peers have computed for it
}

// SetCPU sets the costs of a host's work from now on. By default all work is free.
func (n *Network) SetCPU(ip netip.Addr, cpu CPU) {
	h := n.host(ip)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cpu = cpu
}

// SetWeight lets a host stand for several: its peers pay that many times for what they send to it.
func (n *Network) SetWeight(ip netip.Addr, hosts int) { n.host(ip).weight.Store(int64(hosts)) }

// Usage returns what a host has done so far.
func (n *Network) Usage(ip netip.Addr) Usage {
	h := n.host(ip)
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.usage
}

func (n *Network) host(ip netip.Addr) *host {
	h, _ := n.hosts.LoadOrStore(ip, new(host))
	return h.(*host)
}

type host struct {
	link    link
	inbound inbound
	weight  atomic.Int64

	mu        sync.Mutex
	cpu       CPU
	usage     Usage
	busyUntil time.Time
}

func (h *host) countDial() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.usage.Dials++
}

func (h *host) countPeerHandshake() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.usage.PeerHandshakes++
}

// handshakeRecord is the first byte that each side of a TLS connection sends.
const handshakeRecord = 0x16

// handshake blocks until the host has computed a handshake.
func (h *host) handshake(weight int64) {
	h.mu.Lock()
	h.usage.Handshakes++
	wait := h.work(h.cpu.Handshake * time.Duration(weight))
	h.mu.Unlock()
	<-after(wait)
}

// message returns how long it takes until the host has sent a message.
func (h *host) message(weight int64) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.work(h.cpu.Message * time.Duration(weight))
}

// work queues a piece of work, and returns the time until it is done. The caller holds mu.
func (h *host) work(cost time.Duration) time.Duration {
	wait := max(time.Until(h.busyUntil), 0) + cost
	h.busyUntil = time.Now().Add(wait)
	h.usage.Busy += cost
	return wait
}
