package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Voter identifies a member to add to the voters or remove from them. Omitted fields are looked up in
// the quorum.
type Voter struct {
	NodeID      int32
	DirectoryID raft.UUID // zero: use the id that the leader reports for the member
	// Endpoints are the member's listeners, at least the one for peers. Only AddVoter uses them. If there
	// are none, it uses the address that the quorum knows.
	Endpoints []Endpoint
	ClusterID string // if set, the change fails unless the quorum has this cluster id
}

// Changed is the outcome of AddVoter and RemoveVoter.
type Changed struct {
	NodeID      int32  `json:"nodeId"`
	DirectoryID string `json:"directoryId"`
	Changed     bool   `json:"changed"` // false: the voters were already as requested
	// AnswerLost means that the last request got no response, but the quorum then showed the change.
	AnswerLost bool      `json:"answerLost,omitempty"`
	Voters     []Replica `json:"voters"` // after the change; empty if no leader could be reached
}

// ErrUnsettled means that the context ended before the outcome of a voter change was known.
// DescribeQuorum shows it later.
var ErrUnsettled = errors.New("it is unknown whether the change was made")

// AddVoter promotes an observer to a voter, and waits until that is committed. While the member is
// catching up, or another change is in progress, it retries until the context ends. tell, if not nil,
// is called with the reason for each wait.
func (c *Client) AddVoter(ctx context.Context, bootstrap []string, voter Voter, tell func(string)) (*Changed, error) {
	w := change{c: c, bootstrap: bootstrap, name: fmt.Sprintf("add voter %d", voter.NodeID), voter: voter, next: addition}
	return w.run(ctx, tell)
}

// RemoveVoter demotes a voter, which may be the leader, to an observer, and waits until that is
// committed. Without force it fails unless a majority of the remaining voters is in sync, and still fetches.
func (c *Client) RemoveVoter(ctx context.Context, bootstrap []string, voter Voter, force bool, tell func(string)) (*Changed, error) {
	w := change{c: c, bootstrap: bootstrap, name: fmt.Sprintf("remove voter %d", voter.NodeID), voter: voter, next: removal}
	if !force {
		w.next = func(w *change, v *view) (kmsg.Request, error) {
			request, err := removal(w, v)
			if request != nil {
				err = cmp.Or(v.checkMajority(w.voter.NodeID), w.awaitFetches(v))
			}
			return request, err
		}
	}
	return w.run(ctx, tell)
}

// change is a voter change in progress.
type change struct {
	c         *Client
	bootstrap []string
	name      string
	voter     Voter
	// next returns the request to send to the leader, or nil if the view shows that the voters are already
	// as requested. It also fills in what the caller left empty in the field voter.
	next func(*change, *view) (kmsg.Request, error)

	requestEpoch int32 // epoch of the leader that got the last request; 0: none was sent
	responded    bool  // that leader has responded to the request
	uncertain    bool  // the request may have taken effect, or still may
	// appended is the first view in the leader's epoch that showed the requested voters. The change is
	// committed once the high watermark reaches the leader's log end offset in this view.
	appended view
	// first is the first view in the leader's epoch. Only awaitFetches sets it.
	first view
}

// transient is an error that may go away on a retry. All other errors are final.
type transient struct{ error }

func (n transient) Unwrap() error { return n.error }

const (
	changeRetryInterval = 250 * time.Millisecond
	// changeTimeout limits one request. It must cover two steps of the leader: contacting the new voter,
	// and waiting for the commit. By default each takes up to two seconds.
	changeTimeout = 10 * time.Second
)

func (w *change) run(ctx context.Context, tell func(string)) (*Changed, error) {
	var told string
	var why error  // why the last request failed
	var last error // the last reason for waiting
	for {
		v, request, err := w.inspect(ctx)
		switch {
		case err == nil && request == nil:
			return w.result(v), nil
		case err != nil && failure.Expired(ctx) && (last != nil || w.requestEpoch > 0):
			// The context ended during a request, so err says little. Prefer the last reason for waiting.
			return nil, w.failed(ctx, cmp.Or(last, err))
		}
		if err == nil && why == nil {
			why = w.send(ctx, v, request)
			if why == nil {
				return w.confirmed(ctx), nil
			}
			if _, wait := errors.AsType[transient](why); wait {
				continue // check whether the request took effect despite the error
			}
			err = why
		}
		if err == nil {
			err = why
		}
		wait, ok := errors.AsType[transient](err)
		if !ok {
			return nil, fmt.Errorf("%s: %w", w.name, exported(err))
		}
		last = wait
		if tell != nil && told != wait.Error() && !errors.Is(wait, errNoFetchYet) {
			told = wait.Error()
			tell(told)
		}
		if !sleep.For(ctx, changeRetryInterval) {
			return nil, w.failed(ctx, wait)
		}
		why = nil
	}
}

// inspect queries the leader, and returns its view and the request that still has to be sent. A nil
// request with a nil error means that the change is committed.
func (w *change) inspect(ctx context.Context) (*view, kmsg.Request, error) {
	v, err := w.c.view(ctx, w.bootstrap)
	if err != nil && w.requestEpoch > 0 {
		return nil, nil, transient{err}
	}
	if err != nil {
		return nil, nil, err
	}
	if w.voter.ClusterID != "" && w.voter.ClusterID != v.ClusterID {
		return nil, nil, fmt.Errorf("node %d belongs to cluster %s, but these are members of cluster %s", w.voter.NodeID, w.voter.ClusterID, v.ClusterID)
	}
	if len(v.Voters) > 0 && v.Voters[0].DirectoryID == (raft.UUID{}).String() {
		return nil, nil, fmt.Errorf("the quorum has static voters (kraft.version 0): raise its version first: %s",
			shellquote.Command("kafka-features --bootstrap-controller %s upgrade --feature kraft.version=1", v.leader))
	}
	request, err := w.next(w, v)
	if err == nil && request == nil {
		// The leader uses and reports a voter set as soon as it is appended, but only a committed one is
		// permanent.
		first := &w.appended
		if first.Quorum == nil || first.LeaderEpoch != v.LeaderEpoch {
			*first = *v
		}
		if leader, ok := first.Leader(); !ok || v.HighWatermark < leader.LogEndOffset {
			err = transient{errors.New("the change is not committed yet")}
		}
		return v, nil, err
	}
	w.appended = view{}
	if v.HighWatermark >= 0 && (v.LeaderEpoch > w.requestEpoch || v.LeaderEpoch == w.requestEpoch && w.responded) {
		// The last request can no longer take effect: this leader does not show the change, and would truncate
		// it from any other log. That holds only once the leader has committed a record. Before that, a member
		// that has the change could still win an election.
		w.uncertain = false
	}
	return v, request, err
}

// send sends the request to the leader, and returns the error, if any.
func (w *change) send(ctx context.Context, v *view, request kmsg.Request) error {
	var code int16
	var message *string
	name := kmsg.NameForKey(request.Key())
	err := session.WithConn(ctx, w.c.settings(), changeTimeout, v.leader, func(k *session.Conn) (err error) {
		if !k.Serves(request.Key()) {
			code, message = int16(raft.UnsupportedVersion), new("it does not serve "+name)
			return nil
		}
		w.requestEpoch = v.LeaderEpoch
		w.responded = false
		w.uncertain = true
		switch request := request.(type) {
		case *kmsg.AddRaftVoterRequest:
			resp := kmsg.NewPtrAddRaftVoterResponse()
			err = k.Request(request, 0, resp)
			code, message = resp.ErrorCode, resp.ErrorMessage
		case *kmsg.RemoveRaftVoterRequest:
			resp := kmsg.NewPtrRemoveRaftVoterResponse()
			err = k.Request(request, 0, resp)
			code, message = resp.ErrorCode, resp.ErrorMessage
		}
		w.responded = err == nil
		return err
	})
	if err == nil {
		err = failure.Check(code, message)
	}
	refusal, ok := errors.AsType[*failure.Error](err)
	switch {
	case err == nil:
		return nil
	case !ok:
		return transient{err}
	}
	if slices.Contains(transientCodes, refusal.Code) {
		return transient{fmt.Errorf("node %d answers %w", v.LeaderID, refusal)}
	}
	if refusal.Message == "" { // in some cases Kafka sends only the code
		switch _, adds := request.(*kmsg.AddRaftVoterRequest); {
		case refusal.Code == raft.UnsupportedVersion:
			refusal.Message = "the quorum must have kraft.version 1"
		case refusal.Code == raft.InvalidRequest && adds:
			refusal.Message = "the member must support the quorum's kraft.version"
		}
	}
	return fmt.Errorf("node %d answers %w", v.LeaderID, refusal)
}

// transientCodes are the errors that are retried. DuplicateVoter and VoterNotFound mean that the voter
// set has changed since the client last read it.
var transientCodes = []raft.ErrorCode{raft.RequestTimedOut, raft.NotLeaderOrFollower, raft.NotController, raft.DuplicateVoter, raft.VoterNotFound}

// confirmed builds the result after the leader has confirmed the commit.
func (w *change) confirmed(ctx context.Context) *Changed {
	v, err := w.c.view(ctx, w.bootstrap)
	if err != nil {
		v = &view{Quorum: &Quorum{}} // a leader that removed itself may have no successor yet
	}
	return w.result(v)
}

func (w *change) result(v *view) *Changed {
	asked := w.requestEpoch > 0
	return &Changed{NodeID: w.voter.NodeID, DirectoryID: w.voter.DirectoryID.String(), Changed: asked, AnswerLost: asked && !w.responded, Voters: v.Voters}
}

// failed builds the error for a context that has ended.
func (w *change) failed(ctx context.Context, why error) error {
	end := "time is up"
	if errors.Is(ctx.Err(), context.Canceled) {
		end = "interrupted"
	}
	if w.uncertain || w.appended.Quorum != nil {
		return fmt.Errorf("%s: %s: %w; %w: see quorum describe status", w.name, end, exported(why), ErrUnsettled)
	}
	return fmt.Errorf("%s: %s: %w; the voters are unchanged", w.name, end, exported(why))
}

// addition returns the request that adds the voter.
func addition(w *change, v *view) (kmsg.Request, error) {
	want := &w.voter
	observer, err := v.observer(want.NodeID, want.DirectoryID)
	if entry, votes := replica(v.Voters, want.NodeID); votes {
		directory := want.DirectoryID.String()
		if want.DirectoryID.IsZero() && observer != nil {
			directory = observer.DirectoryID
		}
		if directory != entry.DirectoryID && (observer != nil || !want.DirectoryID.IsZero()) {
			return nil, fmt.Errorf("the voters have node %d with another directory, %s: remove the old entry first: %s",
				want.NodeID, entry.DirectoryID, shellquote.Command("quorum voter remove --node-id %s --directory-id %s", want.NodeID, entry.DirectoryID))
		}
		want.DirectoryID, err = raft.ParseUUID(entry.DirectoryID)
		return nil, err
	}
	if err != nil {
		return nil, err
	}
	if want.DirectoryID, err = raft.ParseUUID(observer.DirectoryID); err != nil {
		return nil, err
	}
	if len(want.Endpoints) == 0 {
		e, err := v.endpoint(want.NodeID)
		if err != nil {
			return nil, err
		}
		want.Endpoints = []Endpoint{e}
	}
	request := kmsg.NewPtrAddRaftVoterRequest()
	request.ClusterID, request.TimeoutMillis = &v.ClusterID, int32(changeTimeout.Milliseconds())
	request.VoterID, request.VoterDirectoryID = want.NodeID, want.DirectoryID
	for _, e := range want.Endpoints {
		request.Listeners = append(request.Listeners, kmsg.AddRaftVoterRequestListener{Name: e.Name, Host: e.Host, Port: e.Port})
	}
	return request, nil
}

// removal returns the request that removes the voter.
func removal(w *change, v *view) (kmsg.Request, error) {
	want := &w.voter
	entry, votes := replica(v.Voters, want.NodeID)
	other := votes && !want.DirectoryID.IsZero() && entry.DirectoryID != want.DirectoryID.String()
	switch {
	case (!votes || other) && w.requestEpoch > 0:
		return nil, nil
	case !votes:
		is := ""
		if _, observes := replica(v.Observers, want.NodeID); observes {
			is = fmt.Sprintf("node %d is an observer: ", want.NodeID)
		}
		return nil, fmt.Errorf("no such voter: %sexpected one of %s", is, names(v.Voters))
	case other:
		return nil, fmt.Errorf("no such voter: node %d has directory %s, not %s", want.NodeID, entry.DirectoryID, want.DirectoryID)
	case len(v.Voters) == 1:
		return nil, errors.New("it is the only voter: add another first")
	}
	var err error
	if want.DirectoryID, err = raft.ParseUUID(entry.DirectoryID); err != nil {
		return nil, err
	}
	request := kmsg.NewPtrRemoveRaftVoterRequest()
	request.ClusterID = &v.ClusterID
	request.VoterID = want.NodeID
	request.VoterDirectoryID = want.DirectoryID
	return request, nil
}

// Thresholds for the age of a member's last contact with the leader. With the default configuration, a
// healthy member fetches at least twice a second.
const (
	observesWithin = 2 * time.Second // AddVoter waits for an observer whose last fetch is older
	silentAfter    = 5 * time.Second // a voter that has been behind for longer counts as unavailable
)

// observer finds the observer with this id that is currently fetching. The time of the last fetch
// matters: after a member has changed its directory, the leader lists it with both directory ids for a
// while.
func (v *view) observer(id int32, directory raft.UUID) (*Replica, error) {
	var found []Replica
	for _, r := range v.Observers {
		if r.NodeID == id && (directory.IsZero() || r.DirectoryID == directory.String()) && v.age(r.LastFetchTimestamp) < observesWithin {
			found = append(found, r)
		}
	}
	switch {
	case len(found) == 0 && directory.IsZero():
		return nil, transient{fmt.Errorf("node %d does not fetch from node %d, the leader: start it as an observer, or let it finish downloading a snapshot",
			id, v.LeaderID)}
	case len(found) == 0:
		return nil, transient{fmt.Errorf("node %d does not fetch from node %d, the leader, with directory %s: start it as an observer", id,
			v.LeaderID, directory)}
	case len(found) > 1:
		return nil, transient{fmt.Errorf("node %d was just seen with directories %s and %s: give --directory-id, or stop one of them", id,
			found[0].DirectoryID, found[1].DirectoryID)}
	case found[0].DirectoryID == (raft.UUID{}).String():
		return nil, fmt.Errorf("node %d has no directory id: format it for kraft.version 1", id)
	}
	return &found[0], nil
}

// endpoint returns the peer listener of an observer, if the quorum knows it. The member publishes its
// other listeners once it is a voter.
func (v *view) endpoint(id int32) (Endpoint, error) {
	host, port, err := net.SplitHostPort(v.nodes[id])
	if err != nil {
		return Endpoint{}, transient{fmt.Errorf("the address of node %d is not known: give --endpoint CONTROLLER://HOST:PORT", id)}
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return Endpoint{}, fmt.Errorf("node %d is reached at port %s: use --endpoint CONTROLLER://HOST:PORT", id, port)
	}
	name := "CONTROLLER"
	if leader, ok := v.Leader(); ok {
		for _, e := range leader.Endpoints {
			if e.Address() == v.leader {
				name = e.Name // the name of the listener for peers is configurable
			}
		}
	}
	return Endpoint{Name: name, Host: host, Port: uint16(n)}, nil
}

// checkMajority returns an error if, after removing the voter, the voters in sync would not be a
// majority. The leader reports no catch-up time for a voter that is stopping.
func (v *view) checkMajority(id int32) error {
	stay, unable, enough := v.tally(id, v.inSync)
	if enough {
		return nil
	}
	return fmt.Errorf("of the voters that would stay, %s, only %d are up to date and not stopping: expected at least %d. "+
		"Start these nodes or let them catch up, and retry: %s. With --force, the quorum can lose its majority",
		names(stay), len(stay)-len(unable), len(stay)/2+1, names(unable))
}

// errNoFetchYet is a wait that every removal has, so it is not reported.
var errNoFetchYet = errors.New("too few of the voters that would stay have fetched since the start")

// awaitFetches returns a transient error until a majority of the remaining voters has fetched again. A voter that has
// just exited still looks in sync for silentAfter, and then checkMajority ends the wait.
func (w *change) awaitFetches(v *view) error {
	if w.first.Quorum == nil || w.first.LeaderEpoch != v.LeaderEpoch {
		w.first = *v
	}
	fetched := func(r Replica) bool { return v.inSync(r) && w.first.age(r.LastFetchTimestamp) < 0 }
	if _, _, enough := v.tally(w.voter.NodeID, fetched); !enough {
		return transient{errNoFetchYet}
	}
	return nil
}

func (v *view) inSync(r Replica) bool { return v.age(r.LastCaughtUpTimestamp) < silentAfter }

// tally returns the voters that stay after a removal, the followers among them that do not count, and whether the others are a majority.
func (v *view) tally(removed int32, counts func(Replica) bool) (stay, uncounted []Replica, majority bool) {
	stay = slices.DeleteFunc(slices.Clone(v.Voters), func(r Replica) bool { return r.NodeID == removed })
	uncounted = slices.DeleteFunc(slices.Clone(stay), func(r Replica) bool { return r.NodeID == v.LeaderID || counts(r) })
	return stay, uncounted, len(stay)-len(uncounted) > len(stay)/2
}

// age returns how long ago a timestamp of the leader's clock was. The leader reports its current time
// as its own LastFetchTimestamp.
func (v *view) age(millis int64) time.Duration {
	leader, ok := v.Leader()
	if !ok || millis < 0 {
		return 1<<63 - 1
	}
	return time.Duration(leader.LastFetchTimestamp-millis) * time.Millisecond
}

func replica(all []Replica, id int32) (Replica, bool) {
	for _, r := range all {
		if r.NodeID == id {
			return r, true
		}
	}
	return Replica{}, false
}

func names(all []Replica) string {
	ids := make([]string, len(all))
	for i, r := range all {
		ids[i] = strconv.Itoa(int(r.NodeID))
	}
	return strings.Join(ids, ", ")
}
