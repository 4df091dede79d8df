package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// dialFailure is a series of failed dials to one voter or bootstrap server.
type dialFailure struct {
	status.UnreachablePeer
	first, last raft.Instant
	recurred    raft.Instant // when a dial last failed with the address and the message in UnreachablePeer

	logged      status.UnreachablePeer // zero if the series has not been logged
	loggedAt    raft.Instant
	loggedLevel slog.Level
}

// dialMemory is how long a failed dial describes its peer. A member dials again within that time, even if it tries several
// addresses and each times out.
func (l *Loop) dialMemory() time.Duration { return 5 * l.cfg.RequestTimeout }

// Dialed handles the result of an attempt to connect to a peer.
func (l *Loop) Dialed(to raft.Destination, err error) {
	address := hostPort(to)
	if err == nil {
		l.forgetDialFailures(to.ID, address)
		return
	}
	if own, _ := raft.Find(l.advertised, l.cfg.ControllerListener); to.ID < 0 && to.Host == own.Host && to.Port == own.Port {
		return // the bootstrap servers usually include this member
	}
	now := l.now()
	f := l.dialFailures[to.ID]
	if f == nil {
		f = &dialFailure{first: now}
		l.dialFailures[to.ID] = f
	} else if now > f.last.Add(l.dialMemory()) {
		f.first = now
	}
	f.last = now
	// Errors can alternate, as between two addresses of a voter. Keep one while it recurs, because the operator repeats it in a condition.
	peer := status.UnreachablePeer{NodeID: int32(max(to.ID, raft.None)), Address: address, Message: dialErrorText(err)}
	if f.Address == "" || peer == f.UnreachablePeer || now > f.recurred.Add(l.dialMemory()) {
		f.UnreachablePeer, f.recurred = peer, now
	}
	l.logDialFailure(f)
}

func hostPort(to raft.Destination) string {
	return net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port)))
}

// forgetDialFailures ends the series of a peer that has been reached, and that of a bootstrap server with the same address.
func (l *Loop) forgetDialFailures(id raft.NodeID, address string) {
	for key, f := range l.dialFailures {
		if key != id && (key >= 0 || f.Address != address) {
			continue
		}
		if f.logged.Address != "" {
			l.Log.Info("Reached a peer again", "voter", f.NodeID, "peer", address, "duration", time.Duration(l.now()-f.first).Round(time.Second))
		}
		delete(l.dialFailures, key)
	}
}

// logDialFailure logs a series that has outlasted an election: once a minute, and when its error or its level changes. It warns only
// without a leader, because every rolling update makes one peer unreachable for a while.
func (l *Loop) logDialFailure(f *dialFailure) {
	now, election := l.now(), 2*l.cfg.FetchTimeout
	if now < f.first.Add(election) || l.repeatsVoterFailure(f) {
		return
	}
	level := slog.LevelInfo
	if !l.leads && now >= l.lastLeaderSeen.Add(election) {
		level = slog.LevelWarn
	}
	if f.logged == f.UnreachablePeer && level <= f.loggedLevel && now < f.loggedAt.Add(time.Minute) {
		return
	}
	f.logged, f.loggedAt, f.loggedLevel = f.UnreachablePeer, now, level
	l.Log.Log(context.Background(), level, "Could not reach a peer", "voter", f.NodeID, "peer", f.Address, "err", f.Message)
}

// repeatsVoterFailure reports whether f belongs to a bootstrap server whose address also fails as that of a voter.
func (l *Loop) repeatsVoterFailure(f *dialFailure) bool {
	for id, other := range l.dialFailures {
		if f.NodeID < 0 && id >= 0 && other.Address == f.Address && l.now() <= other.last.Add(l.dialMemory()) {
			return true
		}
	}
	return false
}

// unreachablePeer returns the recent failure that best explains a missing leader, or nil. It prefers the last known leader, then the
// other voters, and then the bootstrap servers.
func (l *Loop) unreachablePeer(leader raft.NodeID) *status.UnreachablePeer {
	if len(l.dialFailures) == 0 {
		return nil
	}
	ids := slices.Sorted(maps.Keys(l.dialFailures))
	firstVoter, _ := slices.BinarySearch(ids, 0)
	for _, id := range slices.Concat([]raft.NodeID{leader}, ids[firstVoter:], ids[:firstVoter]) {
		if f := l.dialFailures[id]; f != nil && l.now() <= f.last.Add(l.dialMemory()) {
			return new(f.UnreachablePeer)
		}
	}
	return nil
}

// localAddress matches the source address in an error of package net, as in "read udp 10.0.0.1:43512->10.96.0.10:53". Its port differs for
// each attempt.
var localAddress = regexp.MustCompile(`\S+:\d+->`)

func dialErrorText(err error) string {
	if errors.Is(err, io.EOF) {
		return "the peer closed the connection during the handshake"
	}
	return localAddress.ReplaceAllString(err.Error(), "")
}
