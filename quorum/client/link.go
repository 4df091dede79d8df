package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// link is what the connections of one Log have in common: what members answered last, and when something got on last. The
// Kafka client tries again for as long as it may and keeps both to itself, so its connections are watched.
type link struct {
	mu     sync.Mutex
	said   error              // what a member answered last, if that was an error
	to     int16              // key of the request that it was the answer to
	dialed error              // why a member could not be reached at last
	silent map[string]silence // addresses that were given up because nobody answered there

	served atomic.Bool // a member has answered Metadata, so the settings were right

	awaited int       // appends and reads that wait for a member
	moved   time.Time // when one of them got on last
	repeats bool      // an attempt has failed: bytes on their way may be the same again, until one has succeeded
}

// trouble is why nothing gets on, as far as anybody said so; nil: nobody did. What a member says tells more than another's
// silence.
func (l *link) trouble() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.said != nil {
		return l.said
	}
	return l.dialed
}

// await notes that n more (or less) appends and reads wait for a member.
func (l *link) await(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.awaited == 0 {
		l.moved = time.Now()
	}
	l.awaited += n
}

// bytesMoved notes that part of a request or of an answer has gone over a connection. What was sent may still be on its way: a
// kernel or a proxy takes it at once, and passes it on as fast as the link goes.
func (l *link) bytesMoved(sent int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.repeats {
		l.moved = later(l.moved, time.Now()).Add(onItsWay(sent))
	}
}

// slowest is how many bytes a second a link carries at least if nothing else shows that it gets on.
const slowest = 100 << 10

func onItsWay(bytes int) time.Duration { return time.Duration(bytes) * time.Second / slowest }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// attempted notes how an attempt to append or to read has ended.
func (l *link) attempted(succeeded bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.repeats = !succeeded
	if now := time.Now(); succeeded || l.moved.After(now) {
		l.moved = now
	}
}

// quiet is for how long something has been awaited without getting on.
func (l *link) quiet() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.awaited == 0 {
		return 0
	}
	return time.Since(l.moved)
}

// A member that does not answer at once is left for another one after a second, and for a moment it is not asked again, which
// the Kafka client would do first. If all are slow, each gets twice as long the next time.
const (
	firstAnswer    = time.Second
	maxFirstAnswer = 16 * time.Second
	askOthers      = 250 * time.Millisecond
)

// silence is what is known of an address where nobody answered.
type silence struct {
	times int // since somebody did
	since time.Time
}

// patience is how long to wait for the first answer of an address; 0: others are to be asked first.
func (l *link) patience(address string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.silent[address]
	if s.times > 0 && time.Since(s.since) < askOthers {
		return 0
	}
	return min(firstAnswer<<s.times, maxFirstAnswer)
}

// answered notes whether a member answered a new connection in time.
func (l *link) answered(address string, inTime bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if inTime {
		delete(l.silent, address)
		return
	}
	if l.silent == nil {
		l.silent = map[string]silence{}
	}
	l.silent[address] = silence{min(l.silent[address].times+1, 4), time.Now()}
	l.dialed = fmt.Errorf("%s: %w", address, errSilent)
}

// anySilent reports whether a member may have been given up too early.
func (l *link) anySilent() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.silent) > 0
}

// watch connects as dial does, and watches the connection.
func (l *link) watch(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		patience := l.patience(address)
		if patience == 0 {
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		}
		within, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		c, err := dial(within, network, address)
		switch {
		case err == nil:
			return newWatched(c, l, address, patience), nil
		case over(ctx) && l.served.Load(): // the caller's time has ended just now, which says nothing of the member
		case within.Err() != nil && ctx.Err() == nil:
			l.answered(address, false)
		default:
			l.mu.Lock()
			l.dialed = short(address, err)
			l.mu.Unlock()
		}
		return nil, l.passing(address, err)
	}
}

// passing makes the end of a connection an error after which the Kafka client tries again, if the settings have worked before.
// Before a first answer it would take io.EOF for a wrong setting, and fail all appends. But a member may just have ended.
func (l *link) passing(address string, err error) error {
	if errors.Is(err, io.EOF) && l.served.Load() {
		return fmt.Errorf("%s has hung up: %w", address, net.ErrClosed)
	}
	return err
}

// watched is a connection whose deadlines are limits of silence: each byte that goes over it extends them. It follows the
// answers to what an append takes, and who leads.
type watched struct {
	net.Conn
	link    *link
	address string
	reading deadline
	writing deadline

	mu     sync.Mutex // of these two: one goroutine writes, another reads
	asked  map[int32]wire.Header
	unread int // bytes of requests since the last answer: the member may not have them yet

	// What the reader knows.
	patience time.Duration // for the first answer; 0: it has come
	answer   []byte        // what has come of the answer that is being read
	skip     int           // bytes of one that need not be looked at
	records  bool          // it is one that brings records
}

func newWatched(c net.Conn, l *link, address string, patience time.Duration) *watched {
	return &watched{
		Conn: c, link: l, address: address, patience: patience, asked: map[int32]wire.Header{},
		reading: deadline{set: c.SetReadDeadline}, writing: deadline{set: c.SetWriteDeadline},
	}
}

// writeAtOnce is how much is written before that counts as getting on.
const writeAtOnce = 64 << 10

// deadline is one of a connection's two. What moves extends it, unless it has been set to cut a call short.
type deadline struct {
	mu      sync.Mutex
	set     func(time.Time) error
	silence time.Duration // 0: nothing is extended
}

func (d *deadline) until(t time.Time, extra time.Duration) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.silence = 0; t.IsZero() {
		return d.set(t)
	}
	if left := time.Until(t); left > 0 {
		d.silence = left + extra
		t = t.Add(extra)
	}
	return d.set(t)
}

func (d *deadline) extend() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.silence > 0 {
		_ = d.set(time.Now().Add(d.silence))
	}
}

func (c *watched) SetWriteDeadline(t time.Time) error { return c.writing.until(t, 0) }

func (c *watched) SetReadDeadline(t time.Time) error {
	if c.patience > 0 && time.Until(t) > c.patience {
		t = time.Now().Add(c.patience)
	}
	c.mu.Lock()
	unread := c.unread
	c.mu.Unlock()
	return c.reading.until(t, onItsWay(unread))
}

func (c *watched) SetDeadline(t time.Time) error {
	return errors.Join(c.writing.until(t, 0), c.reading.until(t, 0))
}

// Write is called with one request, as the Kafka client does.
func (c *watched) Write(request []byte) (written int, err error) {
	h, _, err := wire.ReadHeader(request[min(4, len(request)):])
	if err != nil {
		return c.Conn.Write(request)
	}
	c.mu.Lock()
	c.unread += len(request)
	switch h.Key {
	case wire.Produce, wire.Fetch, wire.Metadata, wire.InitProducerID:
		c.asked[h.Correlation] = h
	}
	c.mu.Unlock()
	for written < len(request) && err == nil {
		var n int
		n, err = c.Conn.Write(request[written:min(written+writeAtOnce, len(request))])
		written += n
		c.writing.extend()
		if h.Key == wire.Produce && n > 0 {
			c.link.bytesMoved(n)
		}
	}
	return written, err
}

func (c *watched) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.patience > 0 {
		if timedOut := errors.Is(err, os.ErrDeadlineExceeded); n > 0 || timedOut {
			c.link.answered(c.address, !timedOut)
		}
		if n > 0 {
			c.patience = 0
		} else if errors.Is(err, io.EOF) {
			c.link.mu.Lock()
			c.link.dialed = fmt.Errorf("%s hangs up before its first answer: it may have ended, or want TLS", c.address)
			c.link.mu.Unlock()
		}
	}
	if n > 0 {
		c.reading.extend()
	}
	for came := p[:n]; len(came) > 0; {
		if k := min(c.skip, len(came)); k > 0 {
			came, c.skip = came[k:], c.skip-k
			if c.records {
				c.link.bytesMoved(0)
			}
			if c.records && c.skip == 0 {
				c.link.attempted(true)
			}
			continue
		}
		came = c.take(came)
	}
	return n, c.link.passing(c.address, err)
}

// Close notes which attempts have ended without an answer.
func (c *watched) Close() error {
	c.mu.Lock()
	for _, h := range c.asked {
		if h.Key == wire.Produce || h.Key == wire.Fetch {
			c.link.attempted(false)
			break
		}
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

// emptyFetch is more than an answer to a Fetch takes that brings no records.
const emptyFetch = 1 << 10

// take reads on in an answer, and returns what came after it.
func (c *watched) take(came []byte) []byte {
	const head = 8 // length, correlation
	more := func(size int) bool {
		k := min(size-len(c.answer), len(came))
		c.answer, came = append(c.answer, came[:k]...), came[k:]
		return len(c.answer) == size
	}
	if len(c.answer) < head && !more(head) {
		return came
	}
	size := max(4+int(binary.BigEndian.Uint32(c.answer)), head) // whoever says less does not speak Kafka's protocol
	correlation := int32(binary.BigEndian.Uint32(c.answer[4:]))
	c.mu.Lock()
	h, wanted := c.asked[correlation]
	c.unread = 0
	c.mu.Unlock()
	if !wanted || h.Key == wire.Fetch {
		c.mu.Lock()
		delete(c.asked, correlation)
		c.mu.Unlock()
		c.answer, c.skip, c.records = c.answer[:0], size-head, wanted && size > emptyFetch
		return came
	}
	if more(size) {
		c.mu.Lock()
		delete(c.asked, correlation)
		c.mu.Unlock()
		c.note(h, c.answer[4:])
		c.answer = nil
	}
	return came
}

// note keeps what an answer says of the one partition that there is.
func (c *watched) note(h wire.Header, frame []byte) {
	resp := kmsg.ResponseForKey(h.Key)
	resp.SetVersion(h.Version)
	body := frame[4:]
	if resp.IsFlexible() {
		body = body[min(1, len(body)):] // no tags
	}
	if resp.ReadFrom(body) != nil {
		return // the Kafka client complains
	}
	var code int16
	var message *string
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				code, message = p.ErrorCode, p.ErrorMessage
			}
		}
		c.link.attempted(code == 0)
	case *kmsg.InitProducerIDResponse:
		if code = r.ErrorCode; raft.ErrorCode(code) == raft.ClusterAuthorization { // the Kafka client may keep this to itself, and wait
			message = new(wantRole + appendingRoles)
		}
	case *kmsg.MetadataResponse:
		c.link.served.Store(true)
		for _, t := range r.Topics {
			code = t.ErrorCode
			for _, p := range t.Partitions {
				code = p.ErrorCode
			}
		}
	}
	if c := raft.ErrorCode(code); message == nil && (c == wire.LeaderNotAvailable || c == wire.CoordinatorNotAvailable) {
		message = new("it reaches no leader")
	}
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	switch err := check(code, message); {
	case err != nil:
		c.link.said, c.link.to = fmt.Errorf("%s answers %w", c.address, err), h.Key
	case h.Key == wire.Produce || h.Key == c.link.to: // that somebody leads does not mean that he takes anything
		c.link.said = nil
	}
}
