package server

import (
	"fmt"
	"net"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// request is one that came over a connection, and the way back. The loop may answer it, or any other goroutine; it is
// answered once.
type request struct {
	*wire.Request
	id    raft.RequestID // what the replica calls it
	conn  *transport.Conn
	codec *wire.Codec // of the listener that it came to
	in    Inbound
	route route // of a client on EXTERNAL; nil for all others
	// noAck is a client's wish for no answer (acks=0). The request counts as open until its fate is known all the same, or
	// such a client could fill the memory. An error closes the connection, as in Kafka: only so does the client learn that
	// it has to look for the leader anew.
	noAck  bool
	errors *requestCounts // of a client's requests, by error
}

// Handle takes in a request frame that came to a listener, CONTROLLER's or CLIENT. After an error the connection is closed.
func (s *server) Handle(listener string, conn *transport.Conn, frame []byte, in Inbound) error {
	return s.handlePrefix(listener, conn, frame, len(frame), in)
}

// handlePrefix is Handle for a frame of that size of which only the beginning was kept: it was a Produce.
func (s *server) handlePrefix(listener string, conn *transport.Conn, frame []byte, size int, in Inbound) error {
	codec, handle, told := s.codecs.client, s.handleClient, &s.metrics.clientErrors
	switch {
	case listener == s.cfg.ControllerListener:
		codec, handle, told = s.codecs.controller, s.handlePeer, nil
	case conn.TLS != nil && sessionOf(conn).bare:
		return s.bareToken(conn, frame, in)
	case conn.TLS != nil:
		codec = s.codecs.logins
	}
	decoded, err := codec.DecodePrefix(frame, size)
	denied := false
	if err == nil {
		denied, err = s.permit(listener, conn, decoded)
	}
	if err == nil && decoded.From != nil && decoded.From.ClusterID == codec.ClusterID {
		if s.foreign(decoded.From, conn.Remote.String()) {
			return fmt.Errorf("node %s is of another quorum with this cluster id", decoded.From.Key)
		}
		conn.From.Store(&raft.Peer{Key: decoded.From.Key, Address: addressOf(conn.Remote, decoded.From.Port)})
	}
	switch {
	case err != nil:
		return err
	case decoded.Answer != nil:
		in.Reply(decoded.Answer)
		return nil
	case decoded.Body == nil:
		return fmt.Errorf("%v with acks=0 names a partition that does not exist: want partition 0 of topic %s", decoded.Header, codec.Topic)
	}
	s.metrics.requests.count(listener, decoded.Key)
	if denied {
		handle = s.deny
	}
	r := &request{Request: decoded, id: s.newID(), conn: conn, codec: codec, in: in, errors: told}
	if listener == config.External && s.cfg.ServesExternal() {
		r.route = s.fromOutside
	}
	return handle(r)
}

// addressOf is where a member can be reached that has come from there and listens on that port.
func addressOf(remote net.Addr, port uint16) raft.Endpoint {
	tcp, ok := remote.(*net.TCPAddr)
	if !ok || len(tcp.IP) == 0 || port == 0 {
		return raft.Endpoint{}
	}
	return raft.Endpoint{Host: tcp.AddrPort().Addr().Unmap().String(), Port: port}
}

// newID names something that the replica will answer.
func (s *server) newID() raft.RequestID { return raft.RequestID(s.lastID.Add(1)) }

func (r *request) reply(response any) { r.replyWith(response, wire.Extra{}) }

func (r *request) replyWith(response any, extra wire.Extra) {
	if r.route != nil {
		r.route.apply(response)
	}
	code := wire.ErrorOf(response)
	if code != raft.NoError && r.errors != nil {
		r.errors.count(wire.ErrorName(code), r.Key)
	}
	switch {
	case r.noAck && code != raft.NoError:
		r.in.Close(fmt.Errorf("%v with acks=0: %s", r.Header, wire.ErrorName(code)))
	case r.noAck && r.HasUnknownPartitions(): // ours has been appended, and the client must hear of the others
		r.in.Close(fmt.Errorf("%v with acks=0 names a partition that does not exist, too", r.Header))
	case r.noAck:
		r.in.Drop()
	default:
		r.in.Reply(r.codec.Encode(r.Request, response, extra))
	}
}

// replyRecords answers a Fetch or a FetchSnapshot. A section is closed by the transport.
func (r *request) replyRecords(response any, extra wire.Extra, found storage.Records) {
	if found.Section != nil {
		extra.SectionBytes = found.Size()
		r.in.ReplyWith(r.codec.Encode(r.Request, response, extra), found.Section)
		return
	}
	if len(found.Bytes) > 0 {
		extra.Records = [][]byte{found.Bytes}
	}
	r.replyWith(response, extra)
}

// recycle says that nothing refers to the request's bytes any more.
func (r *request) recycle() {
	if in, ok := r.in.(*transport.Inbound); ok {
		in.Recycle()
	}
}

// drop lets the client go without an answer: the loop has ended.
func (r *request) drop() {
	if r.noAck {
		r.in.Drop()
		return
	}
	r.in.Close(errEnded)
}

// waiter is who waits for an answer of the replica. Neither function may block.
type waiter struct {
	reply func(result any)
	drop  func() // there will be no answer
}

// ask lets the replica answer a request. The event carries the request's id; the loop runs then with the result.
func ask[Result any](l *Loop, r *request, event replica.Event, then func(Result)) {
	l.ask(r.id, waiter{reply: func(result any) { then(result.(Result)) }, drop: r.drop}, event)
}
