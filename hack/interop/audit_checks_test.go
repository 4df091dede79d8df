//go:build interop

package interop

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

const (
	// auditPatience is the time after which a client counts as stuck. It leaves room for a busy machine,
	// but not for the five minutes after which most libraries refresh their metadata anyway.
	auditPatience = 150 * time.Second
	auditPoll     = 200 * time.Millisecond
)

// audit runs clients against a quorum, and compares what they report with its log.
type audit struct {
	*auditedQuorum
	servers       []string
	log           *client.Log
	kafka         *kgo.Client // for the requests that quorum/client does not send
	applications  []*application
	streams       []*stream
	namesUsed     int            // by streams, also by closed ones, whose groups still have offsets
	monitored     []*application // those with an admin client
	commits       []commitMark   // of monitoredGroup, in order
	firstReturned *auditedMember // a voter
	background    sync.WaitGroup
	mu            sync.Mutex // guards the contents of the applications and streams
}

// startAudit starts a process for each library, with more environment variables. They have no clients yet.
func startAudit(q *auditedQuorum, libraries []library, variables ...string) *audit {
	q.t.Helper()
	a := &audit{auditedQuorum: q, servers: q.bootstrapServers()}
	q.t.Cleanup(a.background.Wait)
	a.log, a.kafka = q.openLog(a.servers), q.openKafka(a.servers)

	env := program{"env"}
	if q.tls {
		env = dev{dir: q.dir}.login(q.t, "app", "TLSv1.3")
	}
	env = slices.Concat(env, variables, []string{
		"CLIENT_IDLE=" + a.fileFor(idle), "CLIENT_PAUSE=" + a.fileFor(paused), "CLIENT_SLOW=" + a.fileFor(slow),
	})
	for _, l := range libraries {
		a.startApplication(l, env)
	}
	return a
}

func (a *audit) fileFor(state activity) string { return filepath.Join(a.dir, string(state)) }

func (a *audit) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// appendMark appends a record with a new key, and returns its offset.
func (a *audit) appendMark() int64 {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), auditPatience)
	defer cancel()
	offset, err := a.log.Append(ctx, fmt.Append(nil, "mark/", time.Now().UnixNano()), []byte("v"))
	a.check(err)
	return offset
}

// settle appends a record, and waits until every consumer and group has it, and every producer has
// written since. It ends the test if one of them is stuck.
func (a *audit) settle(after string) {
	a.t.Helper()
	a.settleWithin(auditPatience, after)
}

func (a *audit) settleWithin(patience time.Duration, after string) {
	a.t.Helper()
	offset := a.appendMark()

	began, behind := time.Now(), slices.Clone(a.streams)
	for ; time.Since(began) < patience; time.Sleep(auditPoll) {
		slowest := behind[0]
		a.mu.Lock()
		behind = slices.DeleteFunc(behind, func(s *stream) bool {
			if s.role == writing {
				return s.last().at.After(began)
			}
			return s.last().offset >= offset && s.last().client != s.closed
		})
		a.mu.Unlock()
		if len(behind) == 0 {
			a.t.Logf("%s %.1f s after %s, the last client has caught up (%s)", clock(), time.Since(began).Seconds(), after, slowest)
			return
		}
	}

	for _, s := range behind {
		a.t.Errorf("%s is stuck %s after %s. The output of its process ends:\n%s", s, patience, after, a.lastOutput(s.app))
	}
	a.compareWithLog()
	a.t.FailNow()
}

// checkMetadata checks that a plaintext quorum lists each member at its own address. Whether a
// wrong address stops a client depends on that client's random choices.
func (a *audit) checkMetadata() {
	a.t.Helper()
	if a.tls {
		return
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(a.leader().advertised))
	a.check(err)
	defer c.Close()
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(a.t.Context(), c)
	a.check(err)

	for _, m := range slices.Concat(a.voters, a.observers) {
		for _, b := range metadata.Brokers {
			if got := fmt.Sprint(b.Host, ":", b.Port); int(b.NodeID) == m.id && got != m.advertised {
				a.t.Errorf("the metadata lists member %d at %s, want %s", m.id, got, m.advertised)
			}
		}
	}
}

// compareWithLog checks everything that the clients have reported so far, and returns it.
func (a *audit) compareWithLog() []stream {
	a.t.Helper()
	var reported []stream
	a.mu.Lock()
	for _, s := range a.streams {
		reported = append(reported, *s)
	}
	a.mu.Unlock()

	ctx, cancel := context.WithTimeout(a.t.Context(), auditPatience)
	defer cancel()
	var log []entry
	for r, err := range a.log.Records(ctx, client.ReadOptions{}) {
		a.check(err)
		log = append(log, entry{key: string(r.Key), offset: r.Offset})
	}

	for _, s := range reported {
		if fault := s.fault(log); fault != "" {
			a.t.Errorf("%s %s", &s, fault)
		}
	}
	return reported
}

// fault describes the first way in which a stream contradicts the log, or returns "".
func (s *stream) fault(log []entry) string {
	if s.role != grouped && len(s.failures) > 0 {
		return "has ended: " + s.failures[0]
	}

	stored, indexes := map[string]bool{}, map[int64]int{}
	for i, e := range log {
		stored[e.key] = true
		indexes[e.offset] = i
	}
	if s.role == writing {
		lost := slices.DeleteFunc(slices.Clone(s.entries), func(e entry) bool { return stored[e.key] })
		if len(lost) > 0 {
			return fmt.Sprintf("has lost %d of %d successful writes, first %s", len(lost), len(s.entries), lost[0].key)
		}
		return ""
	}

	next := slices.IndexFunc(log, func(e entry) bool { return e.offset >= s.start })
	for _, e := range s.entries {
		switch i, found := indexes[e.offset]; {
		case !found || log[i].key != e.key:
			return fmt.Sprintf("got %s at offset %d, which the log does not have", e.key, e.offset)
		case e.offset < s.start:
			return fmt.Sprintf("got offset %d, although it had committed %d", e.offset, s.start)
		case i > next:
			return fmt.Sprintf("has skipped offset %d", log[next].offset)
		case i == next:
			next++
		case s.role != grouped: // a group resumes at its last commit
			return fmt.Sprintf("got offset %d twice", e.offset)
		}
	}
	return ""
}
