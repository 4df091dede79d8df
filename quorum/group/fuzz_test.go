package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// FuzzCoordinator checks that, whatever clients send and whichever leaders and records are lost, no
// two members have the partition in one generation, every request gets one response in time, and no
// timeout is missed.
func FuzzCoordinator(f *testing.F) {
	f.Add([]byte("\x00\x01\x02\x03\x10\x11\x12\x13\x20\x21\x22"))
	f.Add([]byte("\x40\x41\x42\x50\x51\x60\x61\x70\x71\x80\x05\x15\x25\x35\x45\x55\x65\x75\x85\x95\xa5"))
	f.Fuzz(func(t *testing.T, script []byte) {
		b := newBoard(t)
		b.delay = FirstJoinDelay * time.Duration(len(script)%2)
		b.recreate()
		type client struct {
			id         string
			generation int32
			open       []raft.RequestID
		}
		clients := make([]client, 4)
		asked := map[raft.RequestID]raft.Instant{}
		for _, step := range script {
			who, what := &clients[step&3], step>>2
			send := func(r Request) {
				id := b.ask(r)
				who.open = append(who.open, id)
				asked[id] = b.now
			}
			switch what % 13 {
			case 0, 1:
				j := join(who.id)
				j.WantsMemberIDOnly = what%2 == 0
				if step&3 == 3 {
					j.Instance = "i"
				}
				send(j)
			case 2, 3:
				s := Sync{Group: "g", Member: who.id, Generation: who.generation}
				if g := b.c.groups["g"]; g != nil && g.leader == who.id {
					for i, m := range g.members {
						s.Assignments = append(s.Assignments, Assignment{m.id, []byte([]string{"everything", "nothing"}[min(i, 1)])})
					}
				}
				send(s)
			case 4:
				send(Heartbeat{Group: "g", Member: who.id, Generation: who.generation})
			case 5:
				send(Leave{Group: "g", Members: []Leaver{{Member: who.id}}})
			case 6:
				send(Commit{Group: "g", Member: who.id, Generation: who.generation, Position: Position{Offset: int64(step)}})
			case 7:
				send(ConsumerHeartbeat{Group: "g", Member: fmt.Sprint("n", step&3), Epoch: who.generation, Topics: []string{"topic"}, RebalanceTimeout: time.Minute, Has: new(false)})
			case 8:
				send(ConsumerHeartbeat{Group: "g", Member: fmt.Sprint("n", step&3), Epoch: LeaveEpoch})
			case 9:
				b.pass(time.Duration(step) * 100 * time.Millisecond)
			case 10:
				b.pass(time.Duration(step) * time.Second)
			case 11:
				for i := range clients {
					clients[i].open = nil // the coordinator's owner responds to these
				}
				clear(asked)
				b.lead()
			case 12:
				b.take(b.c.Revert(b.now, b.wall(), []record.GroupRecord{{Key: []byte(groupKey("g"))}}, func(key string) []byte { return b.notes[key] }))
			}
			for i := range clients {
				c := &clients[i]
				for len(c.open) > 0 && !b.waits(c.open[0]) {
					switch r := b.answers[c.open[0]].Response.(type) {
					case Joined:
						c.id, c.generation = r.Member, r.Generation
					case ConsumerBeat:
						c.generation = r.Epoch
					default: // carries nothing that the client must send back
					}
					delete(asked, c.open[0])
					c.open = c.open[1:]
				}
			}
			owners := 0
			if g := b.c.groups["g"]; g != nil {
				for _, m := range g.members {
					if m.has || g.phase == stable && string(m.assignment) == "everything" {
						owners++
					}
				}
			}
			if owners > 1 {
				t.Fatalf("%d members have the partition", owners)
			}
		}
		b.pass(5 * time.Minute) // longer than any rebalance timeout
		for id := range asked {
			if b.waits(id) {
				t.Errorf("request %d of %v was never answered", id, asked[id])
			}
		}
	})
}
