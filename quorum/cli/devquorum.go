package cli

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/server"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// devQuorum is a whole quorum that runs in one process, on loopback. Each member has the same files as
// an ordinary member:
//
//	<dir>/<id>.properties   its configuration, as for `quorum run --config`
//	<dir>/<id>/             its data directory
//
// The properties files let the quorum restart on the same ports. It has to, because the voter set
// contains them.
type devQuorum struct {
	env     *Env
	dir     string
	topic   string
	members []*devMember
	// held are the members' listeners, by address. They stay bound from the choice of their ports until
	// the members start, so that no other process takes a port.
	held   map[string]net.Listener
	access string // directory of the access files; empty without TLS
}

type devMember struct {
	id  raft.NodeID
	cfg *config.Config
}

// firstObserver is the lowest node id of the members that are created as observers. The id does not
// show a member's current role, which `quorum voter` can change.
const firstObserver = 1000

// devListeners are the listeners of a member, in the order of their ports from --port-base on.
var devListeners = []string{config.Client, config.Controller, config.Admin, config.Health}

// openDevQuorum loads the members in dir and creates the missing ones. If the quorum exists, the
// number of voters must match; observers may be added.
func openDevQuorum(ctx context.Context, env *Env, dir string, o devOptions) (_ *devQuorum, err error) {
	q := &devQuorum{env: env, dir: dir, topic: cmp.Or(o.topic, storage.DefaultTopic), held: map[string]net.Listener{}}
	defer func() {
		if err != nil {
			q.release()
		}
	}()
	if err := env.FS.MkdirAll(dir); err != nil {
		return nil, err
	}
	if err := q.load(); err != nil {
		return nil, err
	}
	if err := q.holdPorts(ctx); err != nil {
		return nil, err
	}
	if len(q.members) > 0 {
		q.topic = q.members[0].cfg.TopicName
	}
	had := q.count(false)
	switch {
	case o.topic != "" && o.topic != q.topic:
		return nil, fmt.Errorf("%s holds a quorum with the topic %s: omit --topic, or use another --dir", dir, q.topic)
	case len(q.members) > 0 && had != o.voters:
		return nil, fmt.Errorf("%s holds a quorum of %d voters: use --voters %d, or another --dir", dir, had, had)
	case len(q.members) == 0:
		if err := q.create(ctx, o.voters, o.portBase); err != nil {
			return nil, err
		}
	}
	for n := q.count(true); n < o.observers; n++ {
		if err := q.addObserver(ctx, n, o.voters, o.portBase); err != nil {
			return nil, err
		}
	}
	return q, nil
}

func (q *devQuorum) count(observers bool) int {
	n := 0
	for _, m := range q.members {
		if (m.id >= firstObserver) == observers {
			n++
		}
	}
	return n
}

// load reads the properties files.
func (q *devQuorum) load() error {
	names, err := q.env.FS.List(q.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		id, ok := strings.CutSuffix(name, ".properties")
		if !ok {
			continue
		}
		if _, err := strconv.Atoi(id); err != nil {
			continue
		}
		file := path.Join(q.dir, name)
		cfg, err := q.env.ReadConfig(file)
		if err != nil {
			return err
		}
		if here := path.Join(q.dir, id); cfg.LogDir != here {
			if cfg, err = q.moved(file, cfg, here); err != nil {
				return err
			}
		}
		q.members = append(q.members, &devMember{id: cfg.NodeID, cfg: cfg})
	}
	slices.SortFunc(q.members, func(a, b *devMember) int { return int(a.id - b.id) })
	return nil
}

// holdPorts binds the ports of existing members.
func (q *devQuorum) holdPorts(ctx context.Context) error {
	for _, m := range q.members {
		for _, e := range m.cfg.Listeners {
			if e.Port == 0 {
				continue
			}
			address := q.address(m, e.Name)
			l, err := q.env.Listen(ctx, "tcp", address)
			if err != nil {
				return fmt.Errorf("member %d: %w; is another quorum dev running with --dir %s?", m.id, err, q.dir)
			}
			q.held[address] = l
		}
	}
	return nil
}

// moved updates log.dirs in a member's properties file after the quorum's directory was moved or
// copied. It prefers the data directory next to the file (the parameter here), because the old path
// may belong to another quorum by now. If there is no such directory but the old path exists, the user
// chose that path on purpose, and it is kept.
func (q *devQuorum) moved(file string, cfg *config.Config, here string) (*config.Config, error) {
	if _, err := storage.ReadMeta(q.env.FS, here); err != nil {
		if there, _ := vfs.Exists(q.env.FS, cfg.LogDir); there {
			return cfg, nil
		}
		return nil, err
	}
	text, err := vfs.ReadFile(q.env.FS, file)
	if err != nil {
		return nil, err
	}
	line, err := config.Render(map[string]string{"log.dirs": here})
	if err != nil {
		return nil, err
	}
	if err := vfs.WriteFileAtomic(q.env.FS, file, logDirs.ReplaceAllLiteral(text, bytes.TrimSpace(line))); err != nil {
		return nil, err
	}
	cfg.LogDir = here
	return cfg, nil
}

// logDirs matches the line that sets log.dirs in a properties file.
var logDirs = regexp.MustCompile(`(?m)^[ \t]*log\.dirs[ \t]*[=:].*$`)

// create formats the voters of a new quorum.
func (q *devQuorum) create(ctx context.Context, voters, portBase int) error {
	cluster, err := storage.NewDirectoryID(rand.Reader) // a cluster id has the same form as a directory id
	if err != nil {
		return err
	}
	ports := make([]map[string]string, voters)
	var set []raft.Voter
	var bootstrap []string
	for i := range voters {
		if ports[i], err = q.choosePorts(ctx, i, portBase); err != nil {
			return err
		}
		directory, err := storage.NewDirectoryID(rand.Reader)
		if err != nil {
			return err
		}
		host, port, err := config.ParseHostPort(ports[i][config.Controller])
		if err != nil {
			return err
		}
		bootstrap = append(bootstrap, ports[i][config.Controller])
		set = append(set, raft.Voter{
			Key:       raft.ReplicaKey{ID: raft.NodeID(i), DirectoryID: directory},
			Endpoints: []raft.Endpoint{{Name: config.Controller, Host: host, Port: port}},
			KRaft:     raft.VersionRange{Min: 0, Max: 1},
		})
	}
	initial, err := raft.NewVoterSet(set...)
	if err != nil {
		return err
	}
	for i := range voters {
		if err := q.add(raft.NodeID(i), cluster.String(), ports[i], bootstrap, initial); err != nil {
			return err
		}
	}
	return nil
}

func (q *devQuorum) addObserver(ctx context.Context, n, voters, portBase int) error {
	ports, err := q.choosePorts(ctx, voters+n, portBase)
	if err != nil {
		return err
	}
	meta, err := storage.ReadMeta(q.env.FS, q.members[0].cfg.LogDir)
	if err != nil {
		return err
	}
	var bootstrap []string
	for _, m := range q.members[:voters] {
		bootstrap = append(bootstrap, q.address(m, config.Controller))
	}
	return q.add(firstObserver+raft.NodeID(n), meta.ClusterID, ports, bootstrap, nil)
}

// choosePorts binds the ports of the member with the index place. Members get consecutive ports from
// portBase on, or any free ports if portBase is 0.
func (q *devQuorum) choosePorts(ctx context.Context, place, portBase int) (map[string]string, error) {
	ports := map[string]string{}
	for i, name := range devListeners {
		port := 0
		if portBase > 0 {
			port = portBase + place*len(devListeners) + i
		}
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		l, err := q.env.Listen(ctx, "tcp", address)
		if err != nil {
			return nil, fmt.Errorf("port %d for listener %s: %w; use another --port-base", port, name, err)
		}
		ports[name] = l.Addr().String()
		q.held[ports[name]] = l
	}
	return ports, nil
}

// add formats a member's directory and then writes its properties file, which marks the member as
// complete.
func (q *devQuorum) add(id raft.NodeID, cluster string, ports map[string]string, bootstrap []string, initial raft.VoterSet) error {
	dir := path.Join(q.dir, fmt.Sprint(id))
	file := dir + ".properties"
	if there, _ := vfs.Exists(q.env.FS, file); there {
		return fmt.Errorf("a new member would overwrite %s: move it out of %s, or use another --dir", file, q.dir)
	}

	options := storage.FormatOptions{ClusterID: cluster, NodeID: id, InitialVoters: initial, KRaftVersion: 1, Topic: q.topic}
	if err := storage.Format(q.env.FS, dir, options); err != nil {
		return err
	}
	var listeners []string
	for _, name := range devListeners {
		listeners = append(listeners, name+"://"+ports[name])
	}
	text, err := config.Render(map[string]string{
		"node.id": fmt.Sprint(id),
		// Kafka's tool `kafka-metadata-quorum add-controller` requires the next two keys.
		"process.roles":                         "controller",
		"controller.listener.names":             config.Controller,
		"listeners":                             strings.Join(listeners, ","),
		"log.dirs":                              dir,
		"topic.name":                            q.topic,
		"controller.quorum.bootstrap.servers":   strings.Join(bootstrap, ","),
		"controller.quorum.election.timeout.ms": "200", // elect the first leader quickly; loopback has no delay
		"log.reserve.bytes":                     "0",   // the disk is shared with the user's other files
		"shutdown.timeout.ms":                   "300", // all members stop together, so a handoff cannot succeed
	})
	if err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(q.env.FS, file, text); err != nil {
		return err
	}
	cfg, err := q.env.ReadConfig(file)
	if err != nil {
		return err
	}
	q.members = append(q.members, &devMember{id: id, cfg: cfg})
	return nil
}

// run runs all members until ctx ends or one fails.
func (q *devQuorum) run(ctx context.Context, level string) error {
	defer q.release()
	log, levels, err := newLogger(q.env.Stderr, level, "text")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var members sync.WaitGroup
	failed := make(chan error, len(q.members))
	for _, m := range q.members {
		members.Go(func() {
			err := server.Run(ctx, server.Options{
				Config: m.cfg,
				FS:     q.env.FS,
				Log:    log.With("replica", m.id),
				Level:  levels,
				Listen: q.listen,
				Dial:   q.env.Dial,
				Kill:   q.env.Kill,

				AccessFile: q.accessFile(m.id),
			})
			if err != nil {
				failed <- fmt.Errorf("member %d: %w", m.id, err)
				cancel() // stop the other members gracefully
			}
		})
	}
	members.Wait()
	close(failed)
	return <-failed
}

// listen returns the listener that was bound in advance for the address, or else binds a new one.
func (q *devQuorum) listen(ctx context.Context, network, address string) (net.Listener, error) {
	if l, ok := q.held[address]; ok {
		return l, nil // no other caller gets l: each address is requested only once
	}
	return q.env.Listen(ctx, network, address)
}

func (q *devQuorum) release() {
	for _, l := range q.held {
		_ = l.Close() // ignore the error: a member that ran has already closed its listeners
	}
}

func (q *devQuorum) address(m *devMember, listener string) string {
	e, _ := m.cfg.Listener(listener)
	return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
}

// addresses returns the addresses of all members, voters first.
func (q *devQuorum) addresses(listener string) []string {
	var all []string
	for _, m := range q.members {
		all = append(all, q.address(m, listener))
	}
	return all
}
