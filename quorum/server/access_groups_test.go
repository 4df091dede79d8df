package server

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestGroupPrefixConfinesAUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		for user, prefix := range map[string]string{"read": "team-", "admin": "team-"} {
			account := k.access.Users[user]
			account.GroupPrefix = prefix
			k.access.Users[user] = account
		}
		confined := requester{name: "read", tls: k.tls(identity.Name{}), user: "read"}
		free := requester{name: "append", tls: k.tls(identity.Name{}), user: "append"}
		admin := requester{name: "admin by certificate", tls: k.tls(identity.Name{Kind: identity.User, User: "admin"})}
		open := map[string]*kafkaConn{}
		expect := func(by requester, request kmsg.Request, want outcome) {
			t.Helper()
			if got := by.ask(c, open, m.Listeners[config.Client], request); got != want {
				t.Errorf("%s: %s %+v was %s, want %s", by.name, kmsg.NameForKey(request.Key()), request, got, want)
			}
		}
		expect(confined, groupRequest(wire.OffsetCommit, "other"), answered) // the prefix also applies to this open connection
		k.reload(c, m)

		for _, key := range []int16{
			wire.JoinGroup, wire.SyncGroup, wire.Heartbeat, wire.LeaveGroup, wire.ConsumerGroupHeartbeat, wire.OffsetCommit,
			wire.OffsetFetch, wire.DescribeGroups, wire.ConsumerGroupDescribe, wire.DeleteGroups, wire.OffsetDelete,
		} {
			by := confined
			if key == wire.DeleteGroups || key == wire.OffsetDelete {
				by = admin
			}
			expect(by, groupRequest(key, "team-a"), answered)
			for _, foreign := range []string{"other", "team", "my-team-a"} {
				expect(by, groupRequest(key, foreign), refused)
			}
		}
		expect(confined, &kmsg.DescribeGroupsRequest{Groups: []string{"team-a", "other"}}, refused)
		expect(confined, groupRequest(wire.OffsetCommit, "team-b"), answered)
		expect(free, groupRequest(wire.OffsetCommit, "team-c"), answered)
		for by, want := range map[requester]string{confined: "team-a team-b team-c", free: "other team-a team-b team-c"} {
			listed := kmsg.NewPtrListGroupsResponse()
			by.open(c, m.Listeners[config.Client]).send(kmsg.NewPtrListGroupsRequest(), listed)
			var got []string
			for _, g := range listed.Groups {
				got = append(got, g.Group)
			}
			if slices.Sort(got); strings.Join(got, " ") != want {
				t.Errorf("%s sees the groups %q, want %s", by.name, got, want)
			}
		}
		if lines := m.logs.with("Rejected a caller"); len(lines) != 1 || !strings.Contains(lines[0], "starts with team-") {
			t.Errorf("logged %q, want the prefix", lines)
		}
	})
}

// groupRequest is sampleRequest for the given group.
func groupRequest(key int16, id string) kmsg.Request {
	request := sampleRequest(key, raft.None)
	switch r := request.(type) {
	case *kmsg.OffsetFetchRequest:
		r.Groups[0].Group = id
	case *kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest, *kmsg.DeleteGroupsRequest:
		reflect.ValueOf(r).Elem().FieldByName("Groups").Index(0).SetString(id)
	default:
		reflect.ValueOf(r).Elem().FieldByName("Group").SetString(id)
	}
	return request
}

func TestAConfinedUserEvictsOnlyItsOwnGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		account := k.access.Users["read"]
		account.GroupPrefix = "billing-"
		k.access.Users["read"] = account
		k.reload(c, m)
		connect := func(user string) *kafkaConn {
			return requester{name: user, tls: k.tls(identity.Name{}), user: user}.open(c, m.Listeners[config.Client])
		}
		commit := func(conn *kafkaConn, id string) int16 {
			response := kmsg.NewPtrOffsetCommitResponse()
			conn.send(groupRequest(wire.OffsetCommit, id), response)
			return response.Topics[0].Partitions[0].ErrorCode
		}
		// The other user's family of generated ids is the larger one, so an unconfined eviction would take from it.
		free := connect("append")
		for i := range 900 {
			commit(free, fmt.Sprint("shipping-shard-", i))
		}
		for i := range 100 {
			commit(free, fmt.Sprint("billing-run-", i))
		}
		time.Sleep(2 * time.Minute)
		confined := connect("read")
		if code := commit(confined, "billing-new"); code != 0 {
			t.Errorf("a new group in place of one of the user's own: error %d", code)
		}
		if code := commit(confined, "billing-newer"); code == 0 {
			t.Error("a second new group was admitted, although the user has no family left to evict from")
		}
		join := &kmsg.JoinGroupRequest{
			Group: "billing-classic", SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000,
			ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
		}
		confined.send(join, kmsg.NewPtrJoinGroupResponse())
		beat := &kmsg.ConsumerGroupHeartbeatRequest{
			Group: "billing-consumer", MemberID: "m", RebalanceTimeoutMillis: 10_000, SubscribedTopicNames: []string{topic},
			Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}
		confined.send(beat, kmsg.NewPtrConsumerGroupHeartbeatResponse())
		if got := c.metric(m, "quorum_refused_groups_total"); got != 3 {
			t.Errorf("%v requests were refused at the limit, want the commit and both joins", got)
		}
		listed := kmsg.NewPtrListGroupsResponse()
		connect("append").send(kmsg.NewPtrListGroupsRequest(), listed)
		others := slices.DeleteFunc(listed.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !strings.HasPrefix(g.Group, "shipping-") })
		if len(others) != 900 {
			t.Errorf("%d of the other user's 900 groups are left", len(others))
		}
	})
}
