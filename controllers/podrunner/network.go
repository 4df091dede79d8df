package podrunner

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// network simulates the pod network. Every pod has its own loopback address, so all pods can listen on
// the configured ports. Names of pods and Services resolve as in the cluster's DNS.
type network struct {
	reader client.Reader
	subnet byte         // the second octet of all pod addresses: 127.<subnet>.0.0/16
	lock   net.Listener // listens on lockPort, so that no other test process takes the subnet
	stable bool         // a recreated pod gets its old address again
	ports  ports

	mu     sync.Mutex
	next   uint16
	byName map[types.NamespacedName]netip.Addr
}

// lockPort is the port on which a test process listens to reserve a subnet. Members use ports in
// another range.
const lockPort = 19999

func newNetwork(reader client.Reader, stable bool) (*network, error) {
	for i := range 64 {
		subnet := byte(64 + (os.Getpid()+i)%64)
		lock, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", fmt.Sprintf("127.%d.0.1:%d", subnet, lockPort))
		if err != nil {
			continue
		}
		return &network{
			reader: reader, subnet: subnet, lock: lock, stable: stable, next: 1,
			byName: map[types.NamespacedName]netip.Addr{},
			ports:  ports{listeners: map[netip.AddrPort]*podListener{}},
		}, nil
	}
	return nil, errors.New("no free /16 in 127.64.0.0 to 127.127.0.0 for the pods' addresses")
}

func (n *network) close() error { return n.lock.Close() }

// assign gives a pod an unused address. With stable addresses, a pod gets the address of its
// predecessor with the same name.
func (n *network) assign(pod types.NamespacedName) netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	if addr, ok := n.byName[pod]; ok && n.stable {
		return addr
	}
	n.next++
	if byte(n.next) == 255 || byte(n.next) == 0 {
		n.next += 2
	}
	addr := netip.AddrFrom4([4]byte{127, n.subnet, byte(n.next >> 8), byte(n.next)})
	n.byName[pod] = addr
	return addr
}

// listen opens a listener for a pod. The wildcard address and the pod's own names bind only the pod's
// address.
func (n *network) listen(pod *corev1.Pod, own netip.Addr) func(context.Context, string, string) (net.Listener, error) {
	return func(ctx context.Context, netw, addr string) (net.Listener, error) {
		host, port, err := splitHostPort(addr)
		if err != nil {
			return nil, err
		}
		switch {
		case host == "", host == "0.0.0.0", host == "::", host == own.String(), host == pod.Name:
		case strings.HasPrefix(host, pod.Spec.Hostname+"."+pod.Spec.Subdomain):
		default:
			return nil, fmt.Errorf("listen on %s: pod %s has only the address %s", addr, pod.Name, own)
		}
		return n.ports.listen(ctx, netw, netip.AddrPortFrom(own, port))
	}
}

// dial connects from a pod. The connection carries the pod's own address as its
// source, as a real one would.
func (n *network) dial(namespace string, own netip.Addr) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, netw, addr string) (net.Conn, error) {
		host, port, err := splitHostPort(addr)
		if err != nil {
			return nil, err
		}
		addrs, err := n.resolve(ctx, namespace, host, port)
		if err != nil {
			return nil, err
		}
		d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(own, 0))}
		var errs []error
		for _, a := range addrs {
			conn, err := n.connect(ctx, &d, netw, a)
			if err == nil {
				return conn, nil
			}
			errs = append(errs, err)
		}
		return nil, errors.Join(errs...)
	}
}

func (n *network) connect(ctx context.Context, d *net.Dialer, netw string, to netip.AddrPort) (net.Conn, error) {
	if isPod := netip.PrefixFrom(n.gateway(), 16).Contains(to.Addr()) && to.Addr() != n.gateway(); isPod {
		return n.ports.dial(ctx, d, netw, to)
	}
	return d.DialContext(ctx, netw, to.String())
}

func splitHostPort(address string) (host string, port uint16, err error) {
	host, digits, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return "", 0, &net.AddrError{Err: "invalid port", Addr: address}
	}
	return host, uint16(number), nil
}

func finished(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded
}

func ready(p *corev1.Pod) bool {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

// gateway is the source address of clients that do not run in a pod.
func (n *network) gateway() netip.Addr { return netip.AddrFrom4([4]byte{127, n.subnet, 0, 1}) }
