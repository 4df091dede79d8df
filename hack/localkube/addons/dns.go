package main

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	timeToLive  = 5               // seconds, as in CoreDNS
	maxPacket   = 512             // largest UDP response in bytes; a client retries a truncated one over TCP
	idleTimeout = 5 * time.Second // closes an idle TCP connection
)

// dnsServer answers address queries for the cluster's zone, over UDP and TCP.
type dnsServer struct {
	address string
	names   names
}

// names resolves the names of the zone. A name that does not exist has no addresses.
type names interface {
	addresses(ctx context.Context, name string) ([]netip.Addr, error)
}

// Start serves until ctx ends. The manager calls it once the cache of Services has synced.
func (d *dnsServer) Start(ctx context.Context) error {
	var config net.ListenConfig
	packets, err := config.ListenPacket(ctx, "udp", d.address)
	if err != nil {
		return err
	}
	connections, err := config.Listen(ctx, "tcp", packets.LocalAddr().String())
	if err != nil {
		return errors.Join(err, packets.Close())
	}
	stop := context.AfterFunc(ctx, func() {
		_ = packets.Close()
		_ = connections.Close()
	})
	defer stop()

	var group sync.WaitGroup
	var failed [2]error
	group.Go(func() { failed[0] = d.servePackets(ctx, packets) })
	group.Go(func() { failed[1] = d.serveConnections(ctx, connections) })
	group.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return errors.Join(failed[:]...)
}

func (d *dnsServer) servePackets(ctx context.Context, packets net.PacketConn) error {
	question := make([]byte, 4096)
	for {
		n, from, err := packets.ReadFrom(question)
		if err != nil {
			return err
		}
		if answer := d.answer(ctx, question[:n], maxPacket); answer != nil {
			_, _ = packets.WriteTo(answer, from) // the client retries if the response is lost
		}
	}
}

func (d *dnsServer) serveConnections(ctx context.Context, connections net.Listener) error {
	for {
		c, err := connections.Accept()
		if err != nil {
			return err
		}
		go d.serveConnection(ctx, c) // it exits by itself, because its reads and writes have deadlines
	}
}

// serveConnection answers the length-prefixed queries on a TCP connection.
func (d *dnsServer) serveConnection(ctx context.Context, c net.Conn) {
	defer c.Close()
	for {
		var length uint16
		_ = c.SetDeadline(time.Now().Add(idleTimeout))
		if err := binary.Read(c, binary.BigEndian, &length); err != nil {
			return
		}
		question := make([]byte, length)
		if _, err := io.ReadFull(c, question); err != nil {
			return
		}
		answer := d.answer(ctx, question, 1<<16-1)
		if answer == nil {
			return
		}
		if _, err := c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(answer))), answer...)); err != nil {
			return
		}
	}
}

// answer returns the response to an encoded query, truncated if it is longer than limit. It returns
// nil for an invalid query.
func (d *dnsServer) answer(ctx context.Context, packed []byte, limit int) []byte {
	var p dnsmessage.Parser
	asked, err := p.Start(packed)
	if err != nil || asked.Response {
		return nil
	}
	question, err := p.Question()
	if err != nil {
		return nil
	}
	header := dnsmessage.Header{ID: asked.ID, Response: true, Authoritative: true, RecursionDesired: asked.RecursionDesired}
	var addresses []netip.Addr
	if name := strings.ToLower(question.Name.String()); !strings.HasSuffix(name, "."+zone) {
		header.RCode = dnsmessage.RCodeRefused // there is no upstream server, because the cluster's network is isolated
	} else if addresses, err = d.names.addresses(ctx, name); err != nil {
		header.RCode = dnsmessage.RCodeServerFailure
	} else if len(addresses) == 0 {
		header.RCode = dnsmessage.RCodeNameError
	}
	answer, err := pack(header, question, addresses)
	if err == nil && len(answer) > limit {
		header.Truncated = true
		answer, err = pack(header, question, nil)
	}
	if err != nil {
		return nil
	}
	return answer
}

// pack encodes a response with the addresses of the requested family.
func pack(header dnsmessage.Header, question dnsmessage.Question, addresses []netip.Addr) ([]byte, error) {
	b := dnsmessage.NewBuilder(nil, header)
	b.EnableCompression()
	err := errors.Join(b.StartQuestions(), b.Question(question), b.StartAnswers())
	resource := dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET, TTL: timeToLive}
	for _, a := range addresses {
		switch {
		case question.Type == dnsmessage.TypeA && a.Is4():
			err = errors.Join(err, b.AResource(resource, dnsmessage.AResource{A: a.As4()}))
		case question.Type == dnsmessage.TypeAAAA && a.Is6():
			err = errors.Join(err, b.AAAAResource(resource, dnsmessage.AAAAResource{AAAA: a.As16()}))
		}
	}
	if err != nil {
		return nil, err
	}
	return b.Finish()
}
