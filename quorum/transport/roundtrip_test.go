package transport

import (
	"errors"
	"net"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// RoundTrip compares no logs, so it must detect the wrong member by its ids.
func TestAskSendsNothingToAnotherMember(t *testing.T) {
	meant := raft.ReplicaKey{ID: 1, DirectoryID: raft.UUID{1}}
	errAsked := errors.New("the request was made")
	for _, test := range []struct {
		there wire.Introduction
		want  error
	}{
		{wire.Introduction{ClusterID: "c", Key: meant}, errAsked},
		{wire.Introduction{ClusterID: "another", Key: meant}, ErrMisdirected},
		{wire.Introduction{ClusterID: "c", Key: raft.ReplicaKey{ID: 2, DirectoryID: meant.DirectoryID}}, ErrMisdirected},
		{wire.Introduction{ClusterID: "c", Key: raft.ReplicaKey{ID: 1, DirectoryID: raft.UUID{2}}}, ErrMisdirected},
	} {
		ours, theirs := codec(), codec()
		ours.Self, theirs.Self = &wire.Introduction{ClusterID: "c"}, &test.there
		at := destination(t, 1, serve(t, decoding(theirs, servesNothing)))
		to := raft.Peer{Key: meant, Address: raft.Endpoint{Host: at.Host, Port: at.Port}}
		_, err := RoundTrip(t.Context(), new(net.Dialer).DialContext, ours, to, func(wire.Versions) ([]byte, error) { return nil, errAsked })
		if !errors.Is(err, test.want) {
			t.Errorf("%+v is there: %v, want %v", test.there, err, test.want)
		}
	}
}
