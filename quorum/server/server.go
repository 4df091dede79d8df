package server

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Version is the version of the binary, set by the linker.
var Version = "dev"

// Options are what Run needs of the world.
type Options struct {
	Config *config.Config
	FS     vfs.FS
	Log    *slog.Logger
	Level  *slog.LevelVar // behind /v1/loglevel; nil: that is not offered
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	Dial   transport.DialFunc
	// AccessFile is the member's access.properties, beside its other access files. Empty: everything is plain, and open to all.
	AccessFile string
	Kill       <-chan struct{}  // closed: drop everything at once, like SIGKILL
	Wall       func() time.Time // the calendar, which may jump and times nothing; nil: the machine's
	Rand       *mathrand.Rand   // of elections and of members' names; nil: a new one
	// OnListen, if set, is told the addresses that were bound, before anything is served.
	OnListen func(advertised []raft.Endpoint)
}

// ErrKilled is what Run returns after Options.Kill.
var ErrKilled = errors.New("killed")

// server is what all goroutines of a member share: it is set before they start, or safe to use for all at once. Its methods
// may run on any of them. It has no way to the Loop but Host.Post.
type server struct {
	Options
	cfg   *config.Config
	host  Host
	began time.Time

	lookingID string // the client id with which this process looks for its original

	advertised []raft.Endpoint
	port       uint16                                           // on which this machine listens for members
	dir        *storage.Dir                                     // for what may be asked beside the loop (see package storage)
	codecs     struct{ controller, client, logins *wire.Codec } // logins: CLIENT by TLS

	view    atomic.Pointer[view]   // nil until the directory is open
	opening atomic.Pointer[string] // what the member does until then
	beat    atomic.Int64           // when the loop last came round
	done    <-chan struct{}        // closed when the loop has ended
	metrics metrics

	external atomic.Pointer[map[raft.NodeID]raft.Endpoint] // what external.addresses.file says; nil for ever without that key

	lastID   atomic.Uint64
	around   around        // what the other members said of themselves
	renewals atomic.Int32  // calls of noteCommitted since the file was written
	forwards atomic.Int64  // questions of clients that the leader is being asked
	reading  chan struct{} // one element for each read of the log that is under way
	checks   chan struct{} // one element for each batch that is being checked

	access          atomic.Pointer[access] // nil for ever if there are no files
	memberTLSLog    logLimiter             // that TLS with them fails
	observerPeerLog logLimiter             // that one has answered in the place of a voter
	callerLog       logLimiter             // that some are turned away
	groupLog        logLimiter             // that there are none
	foreignLog      logLimiter             // that a member of another quorum was refused
	topicLog        logLimiter             // that there is one
}

// maxReading bounds the clients' reads of the log that are under way at once: the memory they take, and what they take
// from the disk that appends need.
const maxReading = 4

// maxChecks bounds the clients' batches that are checked at once: a small one may unpack to record.MaxDecoded.
const maxChecks = 4

func newServer(o Options, host Host) *server {
	if o.Wall == nil {
		o.Wall = time.Now
	}
	if o.Rand == nil {
		o.Rand = newRand()
	}
	s := &server{
		Options: o,
		cfg:     o.Config,
		host:    host,
		began:   time.Now(),
		reading: make(chan struct{}, maxReading),
		checks:  make(chan struct{}, maxChecks),
	}
	s.lookingID = lookingPrefix + rand.Text()
	s.opening.Store(new("is opening the directory"))
	return s
}

// now is the time on the replica's clock.
func (s *server) now() raft.Instant { return s.host.Now() }

func (s *server) topicMode() record.Mode {
	if s.cfg.TopicMode == config.Opaque {
		return record.Opaque
	}
	return record.Keyed
}
