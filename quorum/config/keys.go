package config

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Key describes one key of the file.
type Key struct {
	Name     string
	Type     string // what is allowed, as Parse says it in an error
	Default  string // as written in a file; empty: none
	Required bool
	Kafka    bool // the name and meaning are Kafka's
	Doc      string

	set func(c *Config, value string) error
}

// Keys lists every key, in the order of docs/configuration.md and of Render.
func Keys() []Key { return slices.Clone(keys) }

func known(name string) bool {
	return slices.ContainsFunc(keys, func(k Key) bool { return k.Name == name })
}

const maxMs = math.MaxInt32

var keys = []Key{
	kafka(integer("node.id", "", 0, math.MaxInt32, func(c *Config, v int64) { c.NodeID = raft.NodeID(v) },
		"Id of the member, unique in its quorum. It must agree with meta.properties.")).required(),
	text("cluster.id", "", "1 to 128 printable characters without spaces", clusterID, func(c *Config, v string) { c.ClusterID = v },
		"The quorum's id. If set, an empty directory is formatted at start as by `quorum format --no-initial-controllers`, and a directory of another cluster is refused. A voter of `controller.quorum.voters` first waits for an answer from all other voters, and ends with NOT_FORMATTED if they know it. To start it without them, run `quorum format`. If unset, the directory must be formatted."),
	boolean("cluster.id.optional", "false", func(c *Config, v bool) { c.ClusterIDOptional = v },
		"Accept peers' requests that carry no cluster id. Only for peers that cannot send one."),
	boolean("observer.only", "false", func(c *Config, v bool) { c.ObserverOnly = v },
		"This member copies the log and serves reads, and can never become a voter. One that is a voter already stays one until `quorum voter remove`. Since no commit waits for it, it need not sync its disk before it fetches on."),
	kafka(enum("process.roles", "controller", []string{"controller"}, func(*Config, string) {},
		"Only there because Kafka's tools want it in the file. Every member is what Kafka calls a controller.")),
	kafka(text("broker.rack", "", "at most 249 characters", func(s string) bool { return len(s) <= 249 }, func(c *Config, v string) { c.Rack = v },
		"Where the member runs. Consumers that send client.rack are pointed to a member of the same rack.")),
	text("config.revision", "", "at most 249 characters", func(s string) bool { return len(s) <= 249 }, func(c *Config, v string) { c.Revision = v },
		"A text that /v1/status shows. The operator sees by it which revision of the configuration a member runs."),

	kafka(custom("listeners", "", "NAME://HOST:PORT,… with names among the controller listener's, CLIENT, EXTERNAL, ADMIN and HEALTH", func(c *Config, v string) (err error) {
		c.Listeners, err = parseListeners(v)
		return err
	}, "Where the member listens. Only the controller listener is required. EXTERNAL is a second CLIENT, for clients in another network: they are told the members' EXTERNAL addresses. An empty host stands for every address, port 0 for any free port.")).required(),
	kafka(custom("advertised.listeners", "", "NAME://HOST:PORT,… without wildcard hosts", func(c *Config, v string) (err error) {
		c.Advertised, err = parseListeners(v)
		return err
	}, "How others reach the listeners. A listener that is missing here is advertised at the address where it listens. If that is every address, the host is taken from this member's entry in controller.quorum.voters or, without such an entry, from the machine's host name.")),
	text("external.addresses.file", "", "one absolute path", oneDir, func(c *Config, v string) { c.ExternalAddresses = v },
		"A file with one line NODEID=HOST:PORT for each member. Clients on EXTERNAL are told these addresses, and not the advertised ones. The member reads it every second, so an address can change without a restart."),
	kafka(text("controller.listener.names", Controller, "one upper-case name", listenerName, func(c *Config, v string) { c.ControllerListener = v },
		"Name of the listener for peers, the same on every member: it is stored in the voter set.")),
	kafka(custom("listener.security.protocol.map", "", "NAME:PLAINTEXT,…", parseProtocolMap,
		"Security protocol of each listener. Only PLAINTEXT is supported so far.")),
	kafka(custom("controller.quorum.bootstrap.servers", "", "HOST:PORT,…", func(c *Config, v string) (err error) {
		c.Bootstrap, err = parseServers(v)
		return err
	}, "Where to find the quorum while no leader is known. Required unless controller.quorum.voters is set.")),
	kafka(custom("controller.quorum.voters", "", "ID@HOST:PORT,…", func(c *Config, v string) (err error) {
		c.StaticVoters, err = parseVoters(v)
		return err
	}, "The voters of a quorum with kraft.version 0. The key is ignored once the log has a voter set. Make new quorums with `quorum format --initial-controllers` instead.")),
	kafka(boolean("controller.quorum.auto.join.enable", "false", func(c *Config, v bool) { c.AutoJoin = v },
		"An observer makes itself a voter once it is caught up. If the voter set has its node id with another directory, it takes that place. The default is false, so that a lost disk is noticed; `quorum voter add` does the same by hand. Set it to false before you start a voter again that was removed.")),

	kafka(text("log.dirs", "", "one absolute path", oneDir, func(c *Config, v string) { c.LogDir = v },
		"The member's directory. Required unless metadata.log.dir is set.")),
	kafka(text("metadata.log.dir", "", "one absolute path", oneDir, func(c *Config, v string) { c.LogDir = v },
		"The member's directory. It overrides log.dirs.")),
	kafka(integer("metadata.log.segment.bytes", "1073741824", 1<<20, math.MaxInt32, func(c *Config, v int64) { c.SegmentBytes = v },
		"The log is a row of files, called segments. A new one begins at this size, at an eighth of the volume, or at metadata.max.retention.bytes (8 MiB at least), whichever is smallest. Only closed segments can be removed.")),
	kafka(millis("metadata.log.segment.ms", "604800000", 1, math.MaxInt64/int64(time.Millisecond), func(c *Config, v time.Duration) { c.SegmentAge = v },
		"A new segment begins when the last one is this old.")),
	kafka(integer("metadata.log.max.record.bytes.between.snapshots", "20971520", 1, math.MaxInt64, func(c *Config, v int64) { c.SnapshotBytes = v },
		"A snapshot is made when the log has grown by this many bytes since the last one, or by half the size of that one if that is more. The second rule keeps a large snapshot from being rewritten for every small change. A sixteenth of the volume at most.")),
	kafka(millis("metadata.log.max.snapshot.interval.ms", "3600000", 0, maxMs, func(c *Config, v time.Duration) { c.SnapshotInterval = v },
		"A snapshot is made when the last one is this old, if anything has been appended since. 0: age does not matter.")),
	kafka(integer("metadata.max.retention.bytes", "104857600", -1, math.MaxInt64, func(c *Config, v int64) { c.RetentionBytes = max(v, 0) },
		"While log and snapshots are larger than this together, the oldest snapshot and the log before the next one are removed. The newest snapshot and the newest segment always stay. A snapshot that another member is downloading stays, too, as long as the log that is kept for it is no larger than this snapshot plus the growth that leads to four more, and the disk has room above log.reserve.bytes for two more snapshots and the log between them. An eighth of the volume at most. 0 or less: no limit.")),
	kafka(millis("metadata.max.retention.ms", "604800000", -1, math.MaxInt64/int64(time.Millisecond), func(c *Config, v time.Duration) { c.Retention = max(v, 0) },
		"Snapshots that are older than this are removed in the same way. 0 or less: no limit.")),
	integer("log.reserve.bytes", "67108864", 0, math.MaxInt64, func(c *Config, v int64) { c.ReserveBytes = v },
		"Free space to keep on the disk. Below it a member refuses appends with KAFKA_STORAGE_ERROR, and a leader hands over. A quarter of the volume at most. Records that newer ones replace are removed long before that, so a member that stays below its reserve has too small a volume, or others fill it."),
	integer("log.ballast.bytes", "8454144", 0, math.MaxInt64, func(c *Config, v int64) { c.BallastBytes = v },
		"Size of a file that only keeps space. If a write finds the disk full although free space was reported (because of a quota, or because another process took it), the member deletes this file and writes again. It counts as below its reserve until the file can be created again. If the file is smaller than the largest batch, the member may end with DISK_FULL. A quarter of the volume at most. 0: no such file."),
	integer("log.fill.ahead.bytes", "262144", 0, 4<<20, func(c *Config, v int64) { c.FillAheadBytes = v },
		"Once small appends of an eighth of this have followed one another, so many zeros are written ahead of them, which makes their syncs faster. The member cuts the zeros off 200 ms after the last append. 0: none, for a file system that never writes in place (ZFS, btrfs), or if Kafka's tools are to read the files of a busy member."),
	millis("lock.timeout.ms", "30000", 0, maxMs, func(c *Config, v time.Duration) { c.LockTimeout = v },
		"How long `quorum run` waits for another process to leave the directory."),

	kafka(millis("controller.quorum.election.timeout.ms", "1000", 1, maxMs, func(c *Config, v time.Duration) { c.ElectionTimeout = v },
		"Each election timer is a random time between this and twice this.")),
	kafka(millis("controller.quorum.election.backoff.max.ms", "1000", 0, maxMs, func(c *Config, v time.Duration) { c.ElectionBackoffMax = v },
		"A leader that resigns names its successors in order. The last of them waits for up to this long before it stands for election.")),
	kafka(millis("controller.quorum.fetch.timeout.ms", "2000", 1, maxMs, func(c *Config, v time.Duration) { c.FetchTimeout = v },
		"A follower that cannot fetch from the leader for this long stands for election. A leader resigns if a majority has not fetched from it for one and a half times as long.")),
	kafka(integer("controller.quorum.fetch.max.bytes", "1048576", 1, math.MaxInt32/2, func(c *Config, v int64) { c.FetchMaxBytes = int(v) },
		"Most bytes of records a member asks for in one Fetch. One batch is always sent, however large.")),
	kafka(integer("controller.quorum.fetch.snapshot.max.bytes", "1048576", 1, math.MaxInt32/2, func(c *Config, v int64) { c.SnapshotMaxBytes = int(v) },
		"Most bytes of a snapshot a member asks for in one FetchSnapshot.")),
	millis("controller.quorum.fetch.max.wait.ms", "500", 0, maxMs, func(c *Config, v time.Duration) { c.FetchMaxWait = v },
		"How long the leader may hold a member's Fetch while there is nothing new. (500 in Kafka, where it is fixed.)"),
	millis("controller.quorum.fetch.linger.ms", "10", 0, 100, func(c *Config, v time.Duration) { c.FetchLinger = v },
		"How long the leader gathers news that no commit waits for: records for observers, and the high watermark for all. Readers at other members see a record up to twice this much later. The wait grows by this much for every twenty observers, up to ten times as long. A voter gathers records in the same way for ten or more readers that follow the log. A member with observer.only syncs its log once in twenty times this time. 0: everybody is told at once, as in Kafka."),
	kafka(millis("controller.quorum.request.timeout.ms", "2000", 1, maxMs, func(c *Config, v time.Duration) { c.RequestTimeout = v },
		"A request to a peer that is not answered for this long has failed.")),
	kafka(millis("controller.quorum.retry.backoff.ms", "20", 0, maxMs, func(c *Config, v time.Duration) { c.RetryBackoff = v },
		"Wait before a failed request to a peer is sent again.")),
	kafka(millis("controller.quorum.append.linger.ms", "0", 0, maxMs, func(c *Config, v time.Duration) { c.AppendLinger = v },
		"How long an append waits for others to share its write. (25 in Kafka. Here appends that arrive during a write share the next one anyway, so waiting gains little.)")),

	millis("shutdown.timeout.ms", "5000", 0, maxMs, func(c *Config, v time.Duration) { c.ShutdownTimeout = v },
		"How long a graceful stop may take, the handoff of leadership included."),
	millis("handoff.max.pause.ms", "250", 1, maxMs, func(c *Config, v time.Duration) { c.HandoffMaxPause = v },
		"A handoff is given up if the leader cannot resign within this time after it began to hold back appends."),
	millis("handoff.catch.up.timeout.ms", "10000", 1, maxMs, func(c *Config, v time.Duration) { c.HandoffCatchUpTimeout = v },
		"A handoff is given up if the successor has not nearly all of the log after this time."),

	enum("topic.mode", "keyed", []string{"keyed", "opaque"}, func(c *Config, v string) { c.TopicMode = TopicMode(v) },
		"keyed: every record has a key, and a null value deletes it. opaque: records are kept as they are and never compacted, as Kafka's controllers need it. The same on every member."),
	text("topic.name", "__cluster_metadata", "1 to 249 characters of a-z A-Z 0-9 . _ -", topicName, func(c *Config, v string) { c.TopicName = v },
		"Name of the one topic, on the wire and on disk. The same on every member."),
	custom("topic.id", "AAAAAAAAAAAAAAAAAAAAAQ", "22 characters of base64url, not all zero", func(c *Config, v string) (err error) {
		if c.TopicID, err = raft.ParseUUID(v); err == nil && c.TopicID.IsZero() {
			err = errNotAllowed
		}
		return err
	}, "Id of the one topic. The same on every member. Never change it: clients remember it."),
	enum("client.read.replicas", "rack", []string{"rack", "observers", "leader"}, func(c *Config, v string) { c.ReadReplicas = ReadReplicas(v) },
		"Where consumers are sent to read: rack (a member in the client's rack, else the leader), observers (spread over them), leader."),
	kafka(millis("producer.id.expiration.ms", "86400000", 1, maxMs, func(c *Config, v time.Duration) { c.ProducerIDExpiry = v },
		"An idempotent producer that has not appended for this long is forgotten. It may go on, but a batch that it repeats counts as a new one. If there are more than 100000 producers, those that have been idle the longest are forgotten first.")),
	kafka(millis("delete.retention.ms", "86400000", 0, math.MaxInt64/int64(time.Millisecond), func(c *Config, v time.Duration) { c.DeleteRetention = v },
		"How long readers can still see a deletion, from the first snapshot that holds it. The time is measured by the wall clock of the member that makes the snapshot. If that clock jumps forward, deletions leave its snapshots earlier; if it jumps back, later.")),
	kafka(integer("offsets.retention.minutes", "10080", 1, math.MaxInt32, func(c *Config, v int64) { c.OffsetsRetention = time.Duration(v) * time.Minute },
		"How long the committed offsets of a consumer group are kept after its last member has left.")),
	integer("append.max.pending", "10000", 1, 1000000, func(c *Config, v int64) { c.MaxPendingAppends = int(v) },
		"Appends that may wait to be committed. More are refused with NOT_ENOUGH_REPLICAS. Clients have at most five on a connection, so five times max.connections refuses none."),

	kafka(integer("message.max.bytes", "8388608", 1024, 8388608, func(c *Config, v int64) { c.MaxBatchBytes = int(v) },
		"Largest batch of records a client may append.")),
	kafka(integer("socket.request.max.bytes", "104857600", 65536, math.MaxInt32/2, func(c *Config, v int64) { c.MaxRequestBytes = int(v) },
		"Largest request. A connection that announces a larger one is closed. Of an append that exceeds only message.max.bytes the member keeps the beginning, and answers MESSAGE_TOO_LARGE.")),
	kafka(integer("queued.max.request.bytes", "67108864", 1<<20, math.MaxInt64, func(c *Config, v int64) { c.MaxQueuedBytes = v },
		"Bytes of requests that one listener holds in memory. At this limit it reads no more until some are answered. As much again is held of answers: at that limit the client has to connect again that has read nothing for longest.")),
	kafka(integer("max.connections", "1000", 1, 1000000, func(c *Config, v int64) { c.MaxConnections = int(v) },
		"Connections on one listener. One more closes another: of the address with the most connections, the one that has been idle the longest. If none is idle, it closes one whose request has arrived only in part.")),
	kafka(integer("max.connections.per.ip", "2147483647", 1, math.MaxInt32, func(c *Config, v int64) { c.MaxConnectionsIP = int(v) },
		"Connections from one address on one listener. One more closes the one of that address that has been idle the longest.")),
	kafka(integer("max.connection.creation.rate", "200", 1, 1000000, func(c *Config, v int64) { c.MaxConnectionRate = int(v) },
		"New connections a second on one listener; more have to wait.")),
	kafka(millis("connections.max.idle.ms", "600000", 1000, maxMs, func(c *Config, v time.Duration) { c.MaxConnectionsIdle = v },
		"A connection without a request for this long is closed.")),
	integer("quorum.max.observers", "128", 0, 100000, func(c *Config, v int64) { c.MaxObservers = int(v) },
		"Observers that may follow a leader. More are refused."),

	enum("log.level", "info", []string{"debug", "info", "warn", "error"}, func(c *Config, v string) { c.LogLevel = v },
		"Least severe messages to write to standard error."),
	enum("log.format", "text", []string{"text", "json"}, func(c *Config, v string) { c.LogFormat = v },
		"Form of the messages on standard error."),
}

func (k Key) required() Key { k.Required = true; return k }

func kafka(k Key) Key { k.Kafka = true; return k }

func custom(name, def, want string, set func(*Config, string) error, doc string) Key {
	return Key{Name: name, Type: want, Default: def, Doc: doc, set: set}
}

func text(name, def, want string, ok func(string) bool, set func(*Config, string), doc string) Key {
	return custom(name, def, want, func(c *Config, v string) error {
		if !ok(v) {
			return errNotAllowed
		}
		set(c, v)
		return nil
	}, doc)
}

func enum(name, def string, values []string, set func(*Config, string), doc string) Key {
	return custom(name, def, strings.Join(values, " or "), func(c *Config, v string) error {
		for _, allowed := range values {
			if strings.EqualFold(v, allowed) {
				set(c, allowed)
				return nil
			}
		}
		return errNotAllowed
	}, doc)
}

func boolean(name, def string, set func(*Config, bool), doc string) Key {
	return enum(name, def, []string{"true", "false"}, func(c *Config, v string) { set(c, v == "true") }, doc)
}

func integer(name, def string, lo, hi int64, set func(*Config, int64), doc string) Key {
	return custom(name, def, "an integer "+interval(lo, hi), func(c *Config, v string) error {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < lo || n > hi {
			return errNotAllowed
		}
		set(c, n)
		return nil
	}, doc)
}

func millis(name, def string, lo, hi int64, set func(*Config, time.Duration), doc string) Key {
	k := integer(name, def, lo, hi, func(c *Config, v int64) { set(c, time.Duration(v)*time.Millisecond) }, doc)
	k.Type = "milliseconds " + interval(lo, hi)
	return k
}

func interval(lo, hi int64) string {
	if hi >= math.MaxInt64/int64(time.Millisecond) {
		return fmt.Sprintf("of at least %d", lo)
	}
	return fmt.Sprintf("from %d to %d", lo, hi)
}
