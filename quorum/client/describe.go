package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Quorum is the leader's description of its quorum (DescribeQuorum).
type Quorum struct {
	ClusterID      string `json:"clusterId"`
	LeaderID       int32  `json:"leaderId"`
	LeaderEpoch    int32  `json:"leaderEpoch"`
	HighWatermark  int64  `json:"highWatermark"`  // -1: not known yet in this epoch
	MaxFollowerLag int64  `json:"maxFollowerLag"` // how many offsets the slowest voter is behind
	// MaxFollowerLagTimeMs is the longest time since a voter was last caught up, or -1 if one never
	// was or is stopping.
	MaxFollowerLagTimeMs int64     `json:"maxFollowerLagTimeMs"`
	Voters               []Replica `json:"voters"`
	Observers            []Replica `json:"observers"`
}

// Replica is one member in a Quorum. Times are milliseconds since 1970 on the leader's clock, or -1
// for never.
type Replica struct {
	NodeID                int32      `json:"nodeId"`
	DirectoryID           string     `json:"directoryId"` // the zero UUID (22 times "A") if the member has none
	LogEndOffset          int64      `json:"logEndOffset"`
	Lag                   int64      `json:"lag"`
	LastFetchTimestamp    int64      `json:"lastFetchTimestamp"`
	LastCaughtUpTimestamp int64      `json:"lastCaughtUpTimestamp"`
	Status                string     `json:"status"` // Leader, Follower or Observer
	Endpoints             []Endpoint `json:"endpoints,omitempty"`
}

// Endpoint is a listener of a voter.
type Endpoint struct {
	Name string `json:"name"`
	Host string `json:"host"`
	Port uint16 `json:"port"`
}

func (e Endpoint) String() string { return e.Name + "://" + e.Address() }

// Address is HOST:PORT.
func (e Endpoint) Address() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// Leader returns the leader's own entry.
func (q *Quorum) Leader() (Replica, bool) {
	for _, list := range [][]Replica{q.Voters, q.Observers} {
		for _, r := range list {
			if r.NodeID == q.LeaderID {
				return r, true
			}
		}
	}
	return Replica{}, false
}

// Endpoint returns the address of a voter's listener, if the voter publishes it.
func (q *Quorum) Endpoint(node int32, listener string) (Endpoint, bool) {
	for _, r := range q.Voters {
		if r.NodeID != node {
			continue
		}
		for _, e := range r.Endpoints {
			if e.Name == listener {
				return e, true
			}
		}
	}
	return Endpoint{}, false
}

// DescribeQuorum finds the leader through any of the bootstrap servers (addresses of CONTROLLER
// listeners) and returns its description of the quorum. During an election it retries until the
// context ends. If no server is reachable, it fails at once.
func (c *Client) DescribeQuorum(ctx context.Context, bootstrap []string) (*Quorum, error) {
	v, err := c.view(ctx, bootstrap)
	if err != nil {
		return nil, err
	}
	return v.Quorum, nil
}

// view is the leader's description of a quorum, with the members' addresses.
type view struct {
	*Quorum
	leader string           // the leader's CONTROLLER address
	nodes  map[int32]string // CONTROLLER addresses of the members that are known
}

// hedgeAfter is how long view waits for an attempt before it starts another one.
const hedgeAfter = 250 * time.Millisecond

// view asks the bootstrap servers in turn for the leader, and returns the leader's description of the
// quorum. If an attempt is slow, view starts the next one, because the first may be stuck on a silent
// member. It keeps the slow attempt running too, because the network may just be slow.
func (c *Client) view(ctx context.Context, bootstrap []string) (*view, error) {
	bootstrap, err := withoutEmpty(bootstrap)
	if err != nil {
		return nil, err
	}
	type result struct {
		server int
		view   *view
		soon   bool
		err    error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result)
	errs, hopeless := make([]error, len(bootstrap)), make([]bool, len(bootstrap))
	now := make(chan time.Time)
	close(now) // always ready
	running := 0
	turn := 0
	next := (<-chan time.Time)(now)
	defer func() {
		for cancel(); running > 0; running-- {
			<-results
		}
	}()
	for done := ctx.Done(); slices.Contains(hopeless, false) && (done != nil || running > 0); {
		select {
		case <-done:
			done, next = nil, nil // start no more attempts, but collect the errors of the running ones
		case <-next:
			for hopeless[turn%len(bootstrap)] {
				turn++
			}
			go func(server int) {
				v, soon, err := c.viewBy(ctx, bootstrap[server], bootstrap)
				results <- result{server, v, soon, err}
			}(turn % len(bootstrap))
			running++
			turn++
			next = time.After(hedgeAfter)
		case r := <-results:
			running--
			if r.err == nil {
				return r.view, nil
			}
			// Do not replace an earlier error by that of an attempt that the context cut short.
			if errs[r.server] == nil || !failure.Expired(ctx) {
				errs[r.server], hopeless[r.server] = r.err, !r.soon
			}
			if done != nil && turn < len(bootstrap) {
				next = now
			} else if done != nil {
				next = time.After(retryAfter)
			}
		}
	}
	var failed failure.Attempts
	for _, err := range errs {
		if err != nil {
			failed.Add(err)
		}
	}
	if len(failed) == 0 && ctx.Err() != nil {
		failed.Add(ctx.Err())
	}
	return nil, failed.Join("no leader was found")
}

// viewBy asks one member for the leader's address, and then queries the leader. It returns true with
// an error that may come from an election in progress, so that a retry may succeed soon.
func (c *Client) viewBy(ctx context.Context, address string, bootstrap []string) (v *view, soon bool, err error) {
	v = &view{nodes: map[int32]string{}}
	var clusterID string
	var leaderID int32
	err = session.WithConn(ctx, c.settings(), c.timeout(), address, func(k *session.Conn) error {
		cluster, err := describeCluster(k)
		if err != nil {
			return err
		}
		clusterID, leaderID = cluster.ClusterID, cluster.ControllerID
		for _, b := range cluster.Brokers {
			v.nodes[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		}
		v.leader = v.nodes[cluster.ControllerID]
		return nil
	})
	if err != nil {
		return nil, false, err
	}
	if v.leader == "" {
		return nil, true, fmt.Errorf("%s: knows no leader", address)
	}
	err = session.WithConn(ctx, c.settings(), c.timeout(), v.leader, func(k *session.Conn) error {
		v.Quorum, err = c.describeQuorum(k)
		return err
	})
	if _, answered := errors.AsType[*failure.Error](err); err != nil && !answered && v.leader != address {
		err = fmt.Errorf("%s says that node %d leads: %w", address, leaderID, failure.WithSource(err, v.leader, bootstrap))
	}
	if err != nil {
		return nil, true, err
	}
	v.ClusterID = clusterID
	return v, false, nil
}

func describeCluster(k *session.Conn) (*kmsg.DescribeClusterResponse, error) {
	req, resp := kmsg.NewPtrDescribeClusterRequest(), kmsg.NewPtrDescribeClusterResponse()
	req.EndpointType = wire.EndpointControllers
	if err := k.Request(req, 1, resp); err != nil {
		return nil, err
	}
	if raft.ErrorCode(resp.ErrorCode) == wire.MismatchedEndpointType {
		return nil, errors.New("is a CLIENT listener: use the CONTROLLER address of a member")
	}
	return resp, failure.Check(resp.ErrorCode, resp.ErrorMessage)
}

func (c *Client) describeQuorum(k *session.Conn) (*Quorum, error) {
	req, resp := kmsg.NewPtrDescribeQuorumRequest(), kmsg.NewPtrDescribeQuorumResponse()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: c.topic(), Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	if err := k.Request(req, 0, resp); err != nil {
		return nil, err
	}
	if err := failure.Check(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("responded with %d topics instead of %s", len(resp.Topics), c.topic())
	}
	p := resp.Topics[0].Partitions[0]
	if err := failure.Check(p.ErrorCode, p.ErrorMessage); err != nil {
		return nil, err
	}
	return quorumOf(p, resp.Nodes), nil
}

func quorumOf(p kmsg.DescribeQuorumResponseTopicPartition, nodes []kmsg.DescribeQuorumResponseNode) *Quorum {
	q := &Quorum{LeaderID: p.LeaderID, LeaderEpoch: p.LeaderEpoch, HighWatermark: p.HighWatermark, Voters: []Replica{}, Observers: []Replica{}}
	leader := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
	for _, s := range append(append([]kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}, p.Observers...), p.CurrentVoters...) {
		if s.ReplicaID == p.LeaderID {
			leader = s
		}
	}
	line := func(s kmsg.DescribeQuorumResponseTopicPartitionReplicaState, status string) Replica {
		if s.ReplicaID == p.LeaderID {
			status = "Leader"
		}
		return Replica{
			NodeID: s.ReplicaID, DirectoryID: raft.UUID(s.ReplicaDirectoryID).String(), LogEndOffset: s.LogEndOffset,
			Lag: leader.LogEndOffset - s.LogEndOffset, LastFetchTimestamp: s.LastFetchTimestamp,
			LastCaughtUpTimestamp: s.LastCaughtUpTimestamp, Status: status,
		}
	}
	for _, s := range p.CurrentVoters {
		r := line(s, "Follower")
		for _, n := range nodes {
			if n.NodeID != s.ReplicaID {
				continue
			}
			for _, l := range n.Listeners {
				r.Endpoints = append(r.Endpoints, Endpoint{l.Name, l.Host, l.Port})
			}
		}
		q.Voters = append(q.Voters, r)
		q.MaxFollowerLag = max(q.MaxFollowerLag, r.Lag)
		switch {
		case r.Status == "Leader" || q.MaxFollowerLagTimeMs < 0:
		case r.LastCaughtUpTimestamp < 0:
			q.MaxFollowerLagTimeMs = -1
		default:
			q.MaxFollowerLagTimeMs = max(q.MaxFollowerLagTimeMs, leader.LastCaughtUpTimestamp-r.LastCaughtUpTimestamp)
		}
	}
	for _, s := range p.Observers {
		q.Observers = append(q.Observers, line(s, "Observer"))
	}
	return q
}
