//go:build interop

package interop

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// In the scenario "audit", one process runs many independent clients of a library. It reads lines
// "ROLE,ID,GROUP,RACK,SECONDS,PHASE". The role "write" starts a producer that appends a new key
// whenever the Unix time is PHASE milliseconds past a multiple of SECONDS, except while the file
// CLIENT_IDLE exists. "read" starts a consumer at the beginning of the log, and "close" closes one.
// "resume" starts a member of a group that has a committed offset. It keeps the library's default
// for auto.offset.reset, and takes 10 ms for each record while the file CLIENT_SLOW exists.
// "monitor" starts an admin client, which on the producers' schedule asks for the committed offset of
// a group, for its description, and for the end of the log.
// While the file CLIENT_PAUSE exists, some consumers stop polling, like a slow application.
// CLIENT_ACQUAINTED=true makes franz-go connect to every member.
// hack/pods runs these programs too. The process prints:
//
//	ID wrote KEY            the library has reported a write as successful
//	ID record KEY OFFSET
//	ID offsets BEGAN COMMITTED END    BEGAN is the Unix time of the first request, in milliseconds
//	ID error TEXT           the client goes on
//	ID failed TEXT          the client has ended, and the process creates a new one

// application is the process of one library.
type application struct {
	library
	commands io.Writer

	// The audit's mutex guards these.
	clients map[string]*stream // by ID
	calls   []adminCall        // the successful ones of its admin client
	output  []string           // the lines that report no write, record or call
}

// stream is what a producer has written, or what a consumer or a whole group has received.
type stream struct {
	app        *application
	name       string
	role       role
	readsAlone bool  // a consumer, also if its library needs a group for that
	start      int64 // the offset that the test has committed for a group; 0 if none
	entries    []entry
	closed     string   // the ID of a client that was told to close
	failures   []string // of clients that ended after the first entry
}

type role string

const (
	writing role = "producer"
	reading role = "consumer"
	grouped role = "group"
)

type entry struct {
	client, key string
	offset      int64 // unknown for a write
	at          time.Time
}

func (s *stream) String() string { return fmt.Sprintf("%s: %s %s", s.app, s.role, s.name) }

func (s *stream) last() entry {
	if len(s.entries) == 0 {
		return entry{offset: -1}
	}
	return s.entries[len(s.entries)-1]
}

func (a *audit) startApplication(l library, env program) {
	a.t.Helper()
	app := &application{library: l, clients: map[string]*stream{}}
	a.applications = append(a.applications, app)
	if l.run == nil {
		return
	}

	words := slices.Concat(env, l.run, []string{strings.Join(a.servers, ","), clusterMetadata.name, "audit"})
	cmd := exec.CommandContext(a.t.Context(), words[0], words[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdout, err := cmd.StdoutPipe()
	a.check(err)
	stderr, err := cmd.StderrPipe() // in a shared pipe, a library's log can land inside a reported key
	a.check(err)
	app.commands, err = cmd.StdinPipe()
	a.check(err)
	a.check(cmd.Start())

	read := func(pipe io.Reader) {
		lines := bufio.NewReader(pipe)
		for line, err := lines.ReadString('\n'); err == nil; line, err = lines.ReadString('\n') {
			a.parse(app, strings.TrimSpace(line))
		}
	}
	a.background.Go(func() {
		var readers sync.WaitGroup
		readers.Go(func() { read(stdout) })
		readers.Go(func() { read(stderr) })
		readers.Wait() // cmd.Wait closes the pipes
		a.parse(app, fmt.Sprint("the process has exited: ", cmd.Wait()))
	})
}

func (a *audit) parse(app *application, line string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	words := append(strings.Fields(line), "", "", "", "")
	s, event := app.clients[words[0]], words[1]
	if s != nil && (event == "wrote" || event == "record") {
		offset, _ := strconv.ParseInt(words[3], 10, 64) // a write has none
		s.entries = append(s.entries, entry{client: words[0], key: words[2], offset: offset, at: time.Now()})
		return
	}

	if event == "offsets" {
		app.calls = append(app.calls, parseAdminCall(words[2:]))
		return
	}

	if s != nil && event == "failed" && len(s.entries) > 0 {
		s.failures = append(s.failures, line)
	}
	app.output = append(app.output, fmt.Sprintf("%s %.300s", clock(), line))
}

func (a *audit) lastOutput(app *application) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Join(app.output[max(len(app.output)-40, 0):], "\n")
}

func clock() string { return time.Now().Format("15:04:05.0") }

// newStream starts a producer or a consumer.
func (a *audit) newStream(app *application, r role, rack string) *stream {
	s := &stream{app: app, role: r, name: fmt.Sprint("s", a.namesUsed), readsAlone: r == reading}
	a.namesUsed++
	if s.readsAlone && app.needsGroup {
		s.role = grouped
	}
	a.streams = append(a.streams, s)
	a.startClient(s, rack)
	return s
}

// newGroup commits an offset between two new records, and starts the group's first member. If that
// resets its offset instead, it gets the first record or skips the second.
func (a *audit) newGroup(app *application, name string) *stream {
	a.t.Helper()
	s := &stream{app: app, role: grouped, name: name, start: a.appendMark() + 1}
	commit(a.t, a.kafka, name, s.start)
	a.appendMark()

	a.streams = append(a.streams, s)
	a.startClient(s, "")
	return s
}

func (a *audit) startClient(s *stream, rack string) {
	a.mu.Lock()
	id := fmt.Sprint(s.name, "-", len(s.app.clients))
	s.app.clients[id] = s
	a.mu.Unlock()

	switch {
	case s.app.run == nil:
		a.startOwnClient(s, id)
	case s.role == writing:
		fmt.Fprintf(s.app.commands, "write,%s,,,1,0\n", id)
	case s.role == reading:
		fmt.Fprintf(s.app.commands, "read,%s,,%s,0,0\n", id, rack)
	case s.start > 0:
		fmt.Fprintf(s.app.commands, "resume,%s,%s,%s,0,0\n", id, s.name, rack)
	default:
		fmt.Fprintf(s.app.commands, "read,%s,%s,%s,0,0\n", id, s.name, rack)
	}
}

// closeActiveClient closes the consumer that got the stream's last record.
func (a *audit) closeActiveClient(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s.closed = s.last().client
	fmt.Fprintf(s.app.commands, "close,%s,,,0,0\n", s.closed)
}

// closeTwice closes the active member of each group, and then its standby as soon as that has taken
// over. The standby then still holds records that it has fetched ahead. A new member replaces it.
// Members are slow only meanwhile, because on a busy machine they would otherwise fall behind for good.
func (a *audit) closeTwice(groups []*stream) {
	a.t.Helper()
	a.check(os.WriteFile(a.fileFor(slow), nil, 0o600))
	for _, g := range groups {
		a.closeActiveClient(g)
	}

	waiting := slices.Clone(groups)
	until(a.t, auditPatience, 10*time.Millisecond, func() string {
		waiting = slices.DeleteFunc(waiting, func(g *stream) bool {
			a.mu.Lock()
			tookOver := g.last().client != g.closed
			a.mu.Unlock()
			if tookOver {
				a.closeActiveClient(g)
				a.startClient(g, "")
			}
			return tookOver
		})
		if len(waiting) == 0 {
			return ""
		}
		return fmt.Sprintf("the standby of %s. The output of its process ends:\n%s", waiting[0], a.lastOutput(waiting[0].app))
	})
	a.check(os.Remove(a.fileFor(slow)))
}

// startOwnClient plays the scenario with quorum/client, in the test's process.
func (a *audit) startOwnClient(s *stream, id string) {
	ctx, log := a.t.Context(), a.openLog(a.servers)
	waitWhileExists := func(file string) {
		for _, err := os.Stat(file); err == nil && ctx.Err() == nil; _, err = os.Stat(file) {
			time.Sleep(auditPoll)
		}
	}

	if s.role == writing {
		a.background.Go(func() {
			for ; ctx.Err() == nil; sleepUntilNextWrites() {
				waitWhileExists(a.fileFor(idle))
				key := fmt.Sprint(id, "/", time.Now().UnixNano())
				if _, err := log.Append(ctx, []byte(key), []byte(key)); err != nil {
					a.parse(s.app, fmt.Sprint(id, " failed ", err))
				} else {
					a.parse(s.app, id+" wrote "+key)
				}
			}
		})
		return
	}

	a.background.Go(func() {
		for r, err := range log.Records(ctx, client.ReadOptions{Follow: true}) {
			if err != nil {
				a.parse(s.app, fmt.Sprint(id, " failed ", err))
				return
			}
			a.parse(s.app, fmt.Sprintf("%s record %s %d", id, r.Key, r.Offset))
			waitWhileExists(a.fileFor(paused))
		}
	})
}

func sleepUntilNextWrites() {
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
}
