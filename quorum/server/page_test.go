package server

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// hack/browser tests how the page looks. This test covers its data, and that a dead member is
// reported.
func TestThePageOfOneMemberShowsAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		leader := c.leader()
		observer := c.members[3]
		get := func(path string) (code int, header http.Header, body []byte) {
			t.Helper()
			r, err := c.HTTP.Get("http://" + observer.Listeners[config.Health] + path)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Body.Close()
			if body, err = io.ReadAll(r.Body); err != nil {
				t.Fatal(err)
			}
			return r.StatusCode, r.Header, body
		}
		code, header, body := get("/")
		if code != http.StatusOK || !strings.HasPrefix(header.Get("Content-Type"), "text/html") || !strings.HasPrefix(string(body), "<!doctype html>") {
			t.Errorf("GET / answers %d, %s, %d bytes", code, header.Get("Content-Type"), len(body))
		}
		if code, _, _ := get("/nothing"); code != http.StatusNotFound {
			t.Errorf("GET /nothing answers %d, want 404", code)
		}

		members := func() map[int32]status.Answer {
			t.Helper()
			_, _, body := get(status.MembersPath)
			var m status.Members
			if err := json.Unmarshal(body, &m); err != nil {
				t.Fatal(err)
			}
			if m.NodeID != int32(observer.ID) {
				t.Errorf("node %d was asked, and %d answers", observer.ID, m.NodeID)
			}
			all := map[int32]status.Answer{}
			for _, a := range m.Members {
				all[a.NodeID] = a
			}
			return all
		}
		all := members()
		if len(all) != 4 {
			t.Fatalf("%d members answer, want three voters and the observer that was asked: %+v", len(all), all)
		}
		for id, a := range all {
			if a.Status == nil || a.Status.NodeID != id || a.Error != "" {
				t.Errorf("node %d: %+v", id, a)
			}
		}
		if s := all[int32(leader.ID)].Status; s == nil || s.Role != "Leader" || len(s.Observers) != 1 {
			t.Errorf("the leader says %+v", s)
		}

		c.killMember(leader)
		c.await("an answer that names the dead member", func() bool { return members()[int32(leader.ID)].Error != "" })
		next := c.leader()
		c.await("the election among the events", func() bool {
			s := members()[int32(next.ID)].Status
			if s == nil || len(s.Recent) == 0 {
				return false
			}
			e := s.Recent[len(s.Recent)-1]
			return e.Kind == status.LeaderElected && e.NodeID == int32(next.ID) && e.Epoch == s.Epoch && !e.At.IsZero()
		})
	})
}

func TestRestartedMembersReportOnlyElectionsThatTheyHaveSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		elections := func(m *testMember) (epochs []int32) {
			for _, e := range c.status(m).Recent {
				if e.Kind == status.LeaderElected {
					epochs = append(epochs, e.Epoch)
				}
			}
			return epochs
		}
		c.leader()
		time.Sleep(time.Minute)
		for _, m := range c.members {
			c.killMember(m)
		}
		for _, m := range c.members {
			c.start(m)
		}

		first := c.leader()
		time.Sleep(time.Minute)
		if got, want := elections(first), []int32{c.status(first).Epoch}; !slices.Equal(got, want) {
			t.Errorf("the leader reports elections in the epochs %v, want %v", got, want)
		}

		c.killMember(first)
		want := []int32{c.status(c.leader()).Epoch}
		time.Sleep(time.Minute)
		for _, m := range c.others(first) {
			if got := elections(m); !slices.Equal(got, want) {
				t.Errorf("node %d reports elections in the epochs %v, want %v", m.ID, got, want)
			}
		}

		c.start(first)
		time.Sleep(time.Minute)
		if got := elections(first); len(got) > 0 {
			t.Errorf("a member that has missed an election reports it for the epochs %v", got)
		}
	})
}
