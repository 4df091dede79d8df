package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func openStale(t *testing.T, q *memquorum.Quorum, notBefore client.Position, bootstrap ...string) (*client.Table, error) {
	t.Helper()
	c := &client.Client{Dial: q.Net.Dial, Bootstrap: q.Addresses(config.Client)}
	table, err := c.OpenTable(t.Context(), bootstrap, client.TableOptions{AllowStale: true, NotBefore: notBefore, IdleTimeout: 10 * time.Second})
	if err == nil {
		t.Cleanup(table.Close)
	}
	return table, err
}

func mustOpenStale(t *testing.T, q *memquorum.Quorum, bootstrap ...string) *client.Table {
	t.Helper()
	table, err := openStale(t, q, client.Position{}, bootstrap...)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// replicate commits the changes, and waits until all members have stored that they are committed.
func replicate(t *testing.T, q *memquorum.Quorum, changes ...string) client.TableStatus {
	t.Helper()
	table := openTable(t, q, q.Net.Dial, "")
	defer table.Close()
	write(t, table, changes...)
	time.Sleep(2 * time.Second)
	return table.Status()
}

func except(members []*memquorum.Member, m *memquorum.Member) []*memquorum.Member {
	return slices.DeleteFunc(slices.Clone(members), func(each *memquorum.Member) bool { return each == m })
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want one with %q", err, want)
	}
}

func TestTableStartsFromTheRemainingMember(t *testing.T) {
	survivors := map[string]func(*memquorum.Quorum) *memquorum.Member{
		"leader":   (*memquorum.Quorum).Leader,
		"follower": func(q *memquorum.Quorum) *memquorum.Member { return except(q.Members, q.Leader())[0] },
		"observer": func(q *memquorum.Quorum) *memquorum.Member { return q.Members[3] },
	}
	for name, choose := range survivors {
		for _, silent := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, others silent %v", name, silent), func(t *testing.T) {
				withQuorum(t, memquorum.Options{Voters: 3, Observers: 1}, func(t *testing.T, q *memquorum.Quorum) {
					before := replicate(t, q, "a=1", "b=1")
					for _, m := range except(q.Members, choose(q)) {
						if silent {
							isolate(q, m)
						} else {
							m.Kill()
						}
					}
					lost := time.Now()
					time.Sleep(20 * time.Second)

					c := &client.Client{Dial: q.Net.Dial, Bootstrap: q.Addresses(config.Client)}
					if _, err := c.OpenTable(t.Context(), nil, client.TableOptions{IdleTimeout: 5 * time.Second}); !errors.Is(err, client.ErrNoLeader) {
						t.Errorf("without AllowStale: %v, want ErrNoLeader", err)
					}
					began := time.Now()
					table := mustOpenStale(t, q)
					wantContent(t, table, "", "a=1 b=1")
					s := table.Status()
					if !s.Stale || s.ClusterID != memquorum.ClusterID || s.Offset != before.Offset || s.LastContact.Sub(lost).Abs() > time.Second {
						t.Errorf("got %+v, want a stale table at offset %d, last current at %s", s, before.Offset, lost)
					}
					if took := time.Since(began); took > 3*time.Second {
						t.Errorf("the load took %s", took)
					}
					if err := table.Sync(t.Context()); !errors.Is(err, client.ErrNoLeader) {
						t.Errorf("Sync: %v, want ErrNoLeader", err)
					}
				})
			})
		}
	}
}

func TestStaleTableCatchesUpWhenTheMajorityIsBack(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
		replicate(t, q, "kept=1", "gone=1", "n=1")
		if s := mustOpenStale(t, q).Status(); s.Stale {
			t.Errorf("with a leader: %+v", s)
		}
		behind := except(q.Members, q.Leader())[0]
		behind.Kill()
		replicate(t, q, "gone", "n=2")
		for _, m := range q.Members {
			m.Kill()
		}
		behind.Start()
		time.Sleep(time.Second)
		table := mustOpenStale(t, q)
		stale, events := table.View(), watched(t, table)
		if got := events(); got != "put gone 1, put kept 1, put n 1, loaded" || !stale.Status.Stale || !stale.Status.LastContact.IsZero() {
			t.Errorf("got %q and %+v, want the old keys with an unknown age", got, stale.Status)
		}

		for _, m := range except(q.Members, behind) {
			m.Start()
		}
		<-stale.Replaced()
		current := table.View()
		if got := events(); got != "delete gone, put n 2" || current.Status.Stale || time.Since(current.Status.LastContact) > time.Second {
			t.Errorf("got %q and %+v, want the difference", got, current.Status)
		}
		counts := fmt.Sprint(len(slices.Collect(stale.List(""))), len(slices.Collect(current.Since(stale))),
			len(slices.Collect(current.Since(current))), len(slices.Collect(current.Since(client.TableView{}))))
		if counts != "3 2 0 2" {
			t.Errorf("the old view's keys, and the events since it, since the new view and since none: %s, want 3 2 0 2", counts)
		}
	})
}

func TestStaleLoadTakesTheNewestCopyAndNeverAnOlderOne(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 5}, func(t *testing.T, q *memquorum.Quorum) {
		replicate(t, q, "n=1")
		followers := except(q.Members, q.Leader())
		behind, ahead := followers[0], followers[1]
		isolate(q, behind)
		s := replicate(t, q, "n=2")
		for _, m := range except(except(q.Members, behind), ahead) {
			m.Kill()
		}
		laptop := q.Net.AddHost("laptop")
		open := func(notBefore client.Position) (*client.Table, error) {
			c := &client.Client{Dial: q.Net.DialFrom(laptop), Bootstrap: []string{behind.Address(config.Client)}}
			return c.OpenTable(t.Context(), nil, client.TableOptions{AllowStale: true, NotBefore: notBefore, IdleTimeout: 10 * time.Second})
		}
		reached := client.Position{ClusterID: s.ClusterID, Offset: s.Offset}
		for _, notBefore := range []client.Position{{}, reached} {
			table, err := open(notBefore) // it learns of the other member from the bootstrap server
			if err != nil {
				t.Fatal(err)
			}
			wantContent(t, table, "", "n=2")
			table.Close()
		}
		wantError(t, second(open(client.Position{ClusterID: "other"})), "belongs to another cluster")
		ahead.Kill()
		wantError(t, second(open(reached)), "is behind the state that was read before")
	})
}

func TestLeaderOfAnotherClusterOverridesNotBefore(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		table, err := openStale(t, q, client.Position{ClusterID: "before the restore", Offset: 1000})
		if err != nil || table.Status().ClusterID != memquorum.ClusterID {
			t.Errorf("got %v", err)
		}
	})
}

func TestStaleLoadSkipsIncompleteMembers(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *memquorum.Quorum) *memquorum.Member{
		"a new disk":           func(_ *testing.T, q *memquorum.Quorum) *memquorum.Member { return q.Add(7) },
		"a restarted observer": func(_ *testing.T, q *memquorum.Quorum) *memquorum.Member { return q.Members[3] },
		"a voter that lacks committed records": func(t *testing.T, q *memquorum.Quorum) *memquorum.Member {
			m, lacks := q.Members[0], storage.EncodeCommitted(raft.OffsetAndEpoch{Offset: 1000, Epoch: 100})
			if err := vfs.WriteFileAtomic(m.Disk, memquorum.Dir+"/__cluster_metadata-0/"+storage.LacksFile, lacks); err != nil {
				t.Fatal(err)
			}
			return m
		},
	} {
		t.Run(name, func(t *testing.T) {
			withQuorum(t, memquorum.Options{Voters: 3, Observers: 1}, func(t *testing.T, q *memquorum.Quorum) {
				replicate(t, q, "a=1")
				for _, m := range q.Members {
					m.Kill()
				}
				prepare(t, q).Start()
				time.Sleep(time.Second)
				wantError(t, second(openStale(t, q, client.Position{})), "is under repair, or has not caught up yet")
				q.Members[1].Start()
				time.Sleep(time.Second)
				wantContent(t, mustOpenStale(t, q), "", "a=1")
			})
		})
	}
}

// The load loses the majority after its first response, and then the member whose copy it reads.
func TestStaleLoadSurvivesFailuresInTheMiddle(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 5}, func(t *testing.T, q *memquorum.Quorum) {
		for _, key := range []string{"a", "b", "c"} {
			replicate(t, q, key+"="+strings.Repeat("x", 600<<10)) // two of them exceed one response
		}
		leader := q.Leader()
		followers := except(q.Members, leader)
		laptop := q.Net.AddHost("laptop")
		calls := 0
		c := &client.Client{Dial: q.Net.DialFrom(laptop), Bootstrap: q.Addresses(config.Client)}
		table, err := c.OpenTable(t.Context(), nil, client.TableOptions{AllowStale: true, IdleTimeout: time.Minute, Progress: func(int64, int64) {
			switch calls++; calls {
			case 1:
				for _, m := range []*memquorum.Member{leader, followers[0], followers[1]} {
					m.Kill()
				}
				q.Net.Cut(laptop, followers[3].IP, true)
			case 2:
				followers[2].Kill()
				q.Net.Heal(laptop, followers[3].IP)
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		if s := table.Status(); s.Keys != 3 || !s.Stale || calls < 4 {
			t.Errorf("got %+v after %d partial responses", s, calls)
		}
	})
}

// Kubernetes routes the bootstrap Service only to ready members, and a member without a leader is not ready.
func TestStaleReadsUseThePeersService(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
		replicate(t, q, "a=1")
		q.Members[0].Kill()
		q.Members[1].Kill()
		q.Net.SetName("orders-bootstrap.shop.svc", q.Members[0].IP)
		q.Net.SetName("orders-peers.shop.svc", q.Members[2].IP)
		wantContent(t, mustOpenStale(t, q, "orders-bootstrap.shop.svc:9092"), "", "a=1")

		q.Net.SetName("orders-bootstrap.example", q.Members[0].IP) // another domain may have another owner
		q.Net.SetName("orders-peers.example", q.Members[2].IP)
		wantError(t, second(openStale(t, q, client.Position{}, "orders-bootstrap.example:9092")), "refused")
	})
}

func TestStaleRecordsEndWithTheCopyOrGoOnWithTheNextLeader(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
		replicate(t, q, "a=1", "b=1")
		q.Members[0].Kill()
		q.Members[1].Kill()
		lost := time.Now()
		time.Sleep(10 * time.Second)
		log := openLog(t, q, "")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		read := func(o client.ReadOptions, each func(key string) (more bool)) (keys string) {
			for r, err := range log.Records(ctx, o) {
				if err != nil {
					t.Fatal(err)
				}
				if keys += string(r.Key); !each(string(r.Key)) {
					break
				}
			}
			return keys
		}
		keys := read(client.ReadOptions{AllowStale: true}, func(string) bool { return true })
		if current, stale := log.Stale(); keys != "ab" || !stale || current.Sub(lost).Abs() > time.Second {
			t.Errorf("got %q, stale %v, last current at %s, want %s", keys, stale, current, lost)
		}
		keys = read(client.ReadOptions{AllowStale: true, Follow: true}, func(key string) bool {
			if key == "b" {
				q.Members[0].Start()
				replicate(t, q, "c=1")
			}
			return key != "c"
		})
		if keys != "abc" {
			t.Errorf("with Follow: got %q", keys)
		}
		read(client.ReadOptions{AllowStale: true}, func(string) bool { return true })
		if _, stale := log.Stale(); stale {
			t.Error("a read from the leader is stale")
		}
	})
}
