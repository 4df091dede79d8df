package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"
)

// memberCommand makes this program a member of the floor or of hashicorp/raft, which have no program of their own.
const memberCommand = "member"

// assignment is the one argument of that command.
type assignment struct {
	Kind   kind
	Self   *member
	Voters []*member
	Batch  int
}

func (a assignment) command() ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(a)
	return []string{self, memberCommand, string(text)}, err
}

// runMember runs until the process exits, and so do the goroutines that it starts.
func runMember(ctx context.Context, argument string) error {
	var a assignment
	if err := json.Unmarshal([]byte(argument), &a); err != nil {
		return err
	}
	if a.Kind == floorKind {
		return runFloor(ctx, a)
	}
	return runHashicorp(ctx, a)
}

// embedded is the client side of the members that memberCommand runs.
type embedded struct{}

func (embedded) state(ctx context.Context, m *member) (s state, err error) {
	err = ask(ctx, http.MethodGet, m.Admin+"/state", "", &s)
	return s, err
}

func (embedded) connect(c *cluster, leader *member, w workload) (client, error) { //nolint:unparam // as system wants it
	return &bareClient{addresses: c.bootstrap(leader, w)}, nil
}

// ask sends an HTTP request, and decodes the response if the caller wants it.
func ask(ctx context.Context, method, target, body string, answer any) error {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+target, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s: %s", method, target, response.Status, text)
	}
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(text, answer)
}

func serveAdmin(self *member, routes *http.ServeMux, current func() state) error {
	routes.HandleFunc("GET /state", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(current()) })
	return (&http.Server{Addr: self.Admin, Handler: routes, ReadHeaderTimeout: time.Minute}).ListenAndServe()
}

// proposer begins an append, and calls done once that is committed or has failed.
type proposer func(data []byte, done func(error))

// inFlightMax exceeds the number of appends that any scenario has in flight.
const inFlightMax = 1024

// serveClients serves the requests of bareClient.
func serveClients(l net.Listener, propose proposer) error {
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		answers := make(chan []byte, inFlightMax)
		go readRequests(conn, propose, answers)
		go writeAnswers(conn, answers)
	}
}

func readRequests(conn net.Conn, propose proposer, answers chan<- []byte) {
	var open sync.WaitGroup
	in := bufio.NewReaderSize(conn, 64<<10)
	for frame, err := readFrame(in, nil); err == nil; frame, err = readFrame(in, nil) {
		id := binary.BigEndian.Uint32(frame)
		open.Add(1)
		propose(frame[4:], func(err error) {
			defer open.Done()
			var text []byte
			if err != nil {
				text = []byte(err.Error())
			}
			answers <- appendFrame(nil, id, text)
		})
	}
	open.Wait()
	close(answers)
}

// writeAnswers sends all responses that are ready with one write.
func writeAnswers(conn net.Conn, answers <-chan []byte) {
	defer conn.Close()
	for out := range answers {
		for len(answers) > 0 {
			out = append(out, <-answers...)
		}
		_, _ = conn.Write(out) // readRequests finds out that the client is gone
	}
}
