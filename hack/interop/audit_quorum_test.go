//go:build interop

package interop

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// deployment says how a quorum is configured, and how clients reach it.
type deployment struct {
	names      bool // the members advertise a DNS name, and not IP addresses
	oneAddress bool // clients bootstrap through a proxy, as with a Service, and not from a list
	tls        bool
	lines      []string // for every member's configuration
	gate       *gate    // if set, all requests of clients pass it; it needs plaintext and IP addresses
}

// observerRack is the rack of all observers.
const observerRack = "a"

// auditedQuorum has three voters, and observers that come and go.
type auditedQuorum struct {
	deployment
	disturbances
	t         *testing.T
	binary    program // of the members that start from now on
	id, dir   string
	voters    []*auditedMember
	observers []*auditedMember
	lastID    int      // of an observer
	endpoints sync.Map // its keys are the CLIENT addresses of the members that are ready
}

type auditedMember struct {
	*member
	listens, advertised string // its CLIENT addresses
}

func startAuditedQuorum(t *testing.T, binary program, d deployment) *auditedQuorum {
	t.Helper()
	q := &auditedQuorum{deployment: d, t: t, binary: binary, id: newUUID(), dir: t.TempDir(), lastID: 999}
	var initial []string
	for id := range 3 {
		m := q.newMember(id)
		q.voters = append(q.voters, m)
		initial = append(initial, fmt.Sprintf("%d@%s:%s", id, m.controller(), newUUID()))
	}

	for _, m := range q.voters {
		q.format(m, "--initial-controllers="+strings.Join(initial, ","))
	}
	q.certify("--user", "app", "--role", "append")
	q.certify("--user", "ops", "--role", "admin")
	q.start(q.voters...)
	q.handOff(q.voters[0]) // so the first address of the list is the leader's
	return q
}

func (q *auditedQuorum) newMember(id int) *auditedMember {
	m := &member{id: id, address: newAddress(), observer: id >= 1000}
	switch {
	case q.gate != nil:
		return &auditedMember{member: m, listens: m.client(), advertised: q.gate.relayTo(q.t, m.client())}
	case q.names:
		address := newLocalhostAddress(q.t)
		return &auditedMember{member: m, listens: address, advertised: address}
	default:
		return &auditedMember{member: m, listens: m.client(), advertised: m.client()}
	}
}

var (
	firstPort = rand.Int32N(2000)
	portsUsed atomic.Int32
)

// newLocalhostAddress returns a free port of localhost, the one name that resolves everywhere. It is
// below the ephemeral ports, so that it stays free while its member is down.
func newLocalhostAddress(t *testing.T) string {
	t.Helper()
	for range 100 {
		address := fmt.Sprint("localhost:", 11000+(firstPort+portsUsed.Add(1))%2000)
		if l, err := net.Listen("tcp", address); err == nil {
			l.Close()
			return address
		}
	}
	t.Fatal("localhost has no free port")
	return ""
}

func (q *auditedQuorum) format(m *auditedMember, how string) {
	q.t.Helper()
	others := fmt.Sprintf(",CONTROLLER://%s,ADMIN://%s,HEALTH://%s", m.controller(), m.admin(), m.health())
	lines := []string{
		fmt.Sprint("node.id=", m.id), "log.dirs=" + filepath.Join(q.dir, strconv.Itoa(m.id)), "log.reserve.bytes=0", "log.ballast.bytes=0",
		"controller.quorum.bootstrap.servers=" + q.controllers(),
		"listeners=CLIENT://" + m.listens + others, "advertised.listeners=CLIENT://" + m.advertised + others,
	}
	if m.observer {
		lines = append(lines, "observer.only=true", "broker.rack="+observerRack)
	}
	m.config = writeFile(q.t, "member.properties", append(lines, q.lines...)...)

	q.binary.output(q.t, "format", "--cluster-id="+q.id, "--config", m.config, how)
	q.certify("--node-id", strconv.Itoa(m.id), "--host", m.address+",localhost,127.0.0.1")
}

func (q *auditedQuorum) certify(flags ...string) {
	q.t.Helper()
	if q.tls {
		q.binary.output(q.t, append([]string{"certificate", q.dir + "/access", "--cluster-id=" + q.id}, flags...)...)
	}
}

func (q *auditedQuorum) controllers() string {
	var all []string
	for _, m := range q.voters {
		all = append(all, m.controller())
	}
	return strings.Join(all, ",")
}

func (q *auditedQuorum) addObserver() *auditedMember {
	q.t.Helper()
	q.lastID++
	m := q.newMember(q.lastID)
	q.format(m, "--no-initial-controllers")
	q.observers = append(q.observers, m)
	q.start(m)
	return m
}

// start starts members, and waits until they are ready.
func (q *auditedQuorum) start(members ...*auditedMember) {
	q.t.Helper()
	for _, m := range members {
		args := []string{"run", "--config", m.config}
		if q.tls {
			args = append(args, "--access-file", fmt.Sprintf("%s/access/member-%d/access.properties", q.dir, m.id))
		}
		m.process = q.binary.start(q.t, fmt.Sprint("member ", m.id), args...)
	}

	for _, m := range members {
		until(q.t, auditPatience, auditPoll, func() string {
			if s, err := m.status(); err != nil || !s.Ready {
				return fmt.Sprintf("member %d to be ready", m.id)
			}
			return ""
		})
		q.endpoints.Store(m.advertised, nil)
	}
}

func (q *auditedQuorum) stop(m *auditedMember, signal syscall.Signal) {
	q.endpoints.Delete(m.advertised)
	m.process.Send(signal)
	<-m.process.Done
	m.process = nil
	q.changes = append(q.changes, time.Now())
}

func (q *auditedQuorum) leader() (leader *auditedMember) {
	q.t.Helper()
	until(q.t, auditPatience, auditPoll, func() string {
		for _, leader = range running(q.voters) {
			if s, err := leader.status(); err == nil && s.Role == "Leader" {
				return ""
			}
		}
		return "a leader"
	})
	return leader
}

// followers returns the running voters that do not lead.
func (q *auditedQuorum) followers() []*auditedMember {
	leader := q.leader()
	return slices.DeleteFunc(running(q.voters), func(m *auditedMember) bool { return m == leader })
}

func running(members []*auditedMember) []*auditedMember {
	return slices.DeleteFunc(slices.Clone(members), func(m *auditedMember) bool { return m.process == nil })
}

// handOff retries, because a busy machine may abort a handoff, or elect another voter.
func (q *auditedQuorum) handOff(to *auditedMember) {
	q.t.Helper()
	args := []string{"handoff", "--to", strconv.Itoa(to.id), "--max-pause", "2s", "--bootstrap-controller", q.controllers()}
	if q.tls {
		args = append(args, "--command-config", q.dir+"/access/user-ops/admin.properties")
	}
	until(q.t, auditPatience, auditPoll, func() string {
		if q.leader() == to {
			return ""
		}
		_, stderr, _ := quorum().run(q.t, args...)
		return fmt.Sprintf("voter %d to lead: %s", to.id, stderr)
	})
	q.changes = append(q.changes, time.Now())
}

// openLog opens the log with quorum/client.
func (q *auditedQuorum) openLog(servers []string) *client.Log {
	q.t.Helper()
	c := &client.Client{}
	if q.tls {
		var err error
		if c, err = client.Load(q.dir + "/access/user-app/client.properties"); err != nil {
			q.t.Fatal(err)
		}
	}
	return openLog(q.t, c, servers)
}

// openKafka returns a client of franz-go.
func (q *auditedQuorum) openKafka(servers []string) *kgo.Client {
	q.t.Helper()
	options := []kgo.Opt{kgo.SeedBrokers(servers...), kgo.MetadataMinAge(100 * time.Millisecond)}
	if q.tls {
		d, roots := dev{dir: q.dir}, x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(readFile(q.t, d.userFile("app", "ca.crt"))))
		login := scram.Auth{User: "app", Pass: d.password(q.t, "app")}
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(login.AsSha512Mechanism()))
	}

	c, err := kgo.NewClient(options...)
	if err != nil {
		q.t.Fatal(err)
	}
	q.t.Cleanup(c.Close)
	return c
}

func openLog(t *testing.T, c *client.Client, servers []string) *client.Log {
	t.Helper()
	log, err := c.OpenLog(servers, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(log.Close)
	return log
}

// bootstrapServers returns the addresses with which clients begin, and starts the proxy if there is one.
func (q *auditedQuorum) bootstrapServers() []string {
	q.t.Helper()
	if !q.oneAddress {
		return []string{q.voters[0].advertised, q.voters[1].advertised, q.voters[2].advertised}
	}

	address := serve(q.t, q.forward)
	if q.names {
		address = strings.Replace(address, "127.0.0.1", "localhost", 1)
	}
	return []string{address}
}

// serve handles connections on a free port until the test ends, and returns its address.
func serve(t *testing.T, handle func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			serving.Go(func() {
				defer conn.Close()
				handle(conn)
			})
		}
	})
	t.Cleanup(func() { // the clients start later, and so have ended
		l.Close()
		serving.Wait()
	})
	return l.Addr().String()
}

// forward connects a client to a random member that is ready.
func (q *auditedQuorum) forward(conn net.Conn) {
	var ready []string
	for address := range q.endpoints.Range {
		ready = append(ready, address.(string))
	}
	backend, err := net.Dial("tcp", ready[rand.IntN(len(ready))])
	if err != nil {
		return
	}

	var copying sync.WaitGroup
	for to, from := range map[net.Conn]net.Conn{conn: backend, backend: conn} {
		copying.Go(func() {
			_, _ = io.Copy(to, from) // either side may reset the connection
			to.Close()
		})
	}
	copying.Wait()
}
