package keyhttp

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

const testTimeout = 10 * time.Second

// process is a Run in the background, with the requests that tests send to it.
type process struct {
	t               *testing.T
	q               *memquorum.Quorum
	address, health string

	signal func()
	wait   func() (log string, err error) // for the end of Run
}

// launch starts a process. It gives unset options their usual values, and the prefix app/.
func launch(t *testing.T, q *memquorum.Quorum, port int, o Options) *process {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	p := &process{
		t: t, q: q, address: fmt.Sprint("127.0.0.1:", port), health: fmt.Sprint("127.0.0.1:", port+100), signal: cancel,
	}

	var log strings.Builder
	var err error
	if o.Health, err = q.Net.Listen(ctx, "tcp", p.health); err != nil {
		t.Fatal(err)
	}
	if o.Prefixes == nil {
		o.Prefixes = []string{"app/"}
	}
	o.Client = cmp.Or(o.Client, &client.Client{Dial: q.Net.Dial})
	o.Bootstrap, o.Timeout, o.Log = q.Addresses(config.Client), testTimeout, slog.New(slog.NewTextHandler(&log, nil))
	o.Listen = func() (net.Listener, error) { return q.Net.Listen(ctx, "tcp", p.address) }

	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, o) }()
	p.wait = sync.OnceValues(func() (string, error) {
		err := <-ended
		return log.String(), err
	})
	t.Cleanup(func() {
		p.signal()
		_, _ = p.wait()
	})
	return p
}

// start is launch, followed by the wait for readiness.
func start(t *testing.T, q *memquorum.Quorum, port int, o Options) *process {
	t.Helper()
	p := launch(t, q, port, o)
	p.awaitReady()
	return p
}

// withSidecar runs a test in virtual time, with one voter and one process.
func withSidecar(t *testing.T, o Options, test func(*testing.T, *process)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test(t, start(t, memquorum.Start(t, memquorum.Options{Voters: 1}), 8500, o))
	})
}

func (p *process) awaitReady() {
	p.t.Helper()
	p.q.Await("the sidecar's readiness", func() bool { return p.probe("/readyz").status == http.StatusOK })
}

// stop ends the process, and returns its log.
func (p *process) stop() string {
	p.t.Helper()
	p.signal()
	log, err := p.wait()
	if err != nil {
		p.t.Errorf("Run has returned %v after the signal", err)
	}
	return log
}

// response has the status 0 and the error as its body if the connection has failed.
type response struct {
	status int
	header http.Header
	body   string
}

func (r response) index() string { return r.header.Get("X-Consul-Index") }

func (r response) String() string { return fmt.Sprintf("%d %.500s", r.status, r.body) }

// send takes a request such as "GET app/a?raw". A path without a leading slash is below /v1/kv/.
func (p *process) send(ctx context.Context, line, body string) response {
	method, path, _ := strings.Cut(line, " ")
	if !strings.HasPrefix(path, "/") {
		path = "/v1/kv/" + path
	}
	return p.roundTrip(ctx, method, p.address+path, body)
}

func (p *process) probe(path string) response {
	return p.roundTrip(p.t.Context(), http.MethodGet, p.health+path, "")
}

func (p *process) roundTrip(ctx context.Context, method, target, body string) response {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+target, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	got, err := p.q.Net.HTTPClient().Do(r)
	if err != nil {
		return response{body: err.Error()}
	}
	defer got.Body.Close()

	text, err := io.ReadAll(got.Body)
	if err != nil {
		return response{body: err.Error()}
	}
	return response{status: got.StatusCode, header: got.Header, body: string(text)}
}

// expect sends a request, and requires a status and a part of the body.
func (p *process) expect(line, body string, status int, text string) response {
	p.t.Helper()
	got := p.send(p.t.Context(), line, body)
	if got.status != status || !strings.Contains(got.body, text) {
		p.t.Errorf("%s %.200s: got %v, want %d with %q", line, body, got, status, text)
	}
	return got
}

// put writes pairs such as "app/a=1".
func (p *process) put(pairs ...string) {
	p.t.Helper()
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		p.expect("PUT "+key, value, http.StatusOK, "true")
	}
}

// begin sends a request in the background, and gives it the time to arrive.
func (p *process) begin(line, body string) <-chan response {
	result := make(chan response, 1)
	go func() { result <- p.send(p.t.Context(), line, body) }()
	time.Sleep(time.Second)
	return result
}

// watch begins a read that waits for the next change. The path must have a query.
func (p *process) watch(path string) <-chan response {
	return p.begin("GET "+path+"&index="+p.send(p.t.Context(), "GET "+path, "").index(), "")
}

func (p *process) expectMetrics(samples ...string) {
	p.t.Helper()
	got := p.probe("/metrics").body
	for _, sample := range samples {
		if !strings.Contains(got, "\n"+sample) {
			p.t.Errorf("the metrics lack %q:\n%s", sample, got)
		}
	}
}

// expectWithin requires a response with a status and a part of the body.
func expectWithin(t *testing.T, limit time.Duration, pending <-chan response, status int, text string) {
	t.Helper()
	select {
	case got := <-pending:
		if got.status != status || !strings.Contains(got.body, text) {
			t.Errorf("got %v, want %d with %q", got, status, text)
		}
	case <-time.After(limit):
		t.Errorf("no response within %s, want %d with %q", limit, status, text)
	}
}

func expectWaiting(t *testing.T, pending <-chan response) {
	t.Helper()
	select {
	case got := <-pending:
		t.Errorf("got %v, want the read to wait", got)
	case <-time.After(time.Second):
	}
}

// kv is a pair or an operation, as Consul's clients have them.
type kv struct {
	Verb        string `json:",omitempty"`
	Key         string
	Value       []byte
	Index       uint64 `json:",omitempty"`
	ModifyIndex uint64 `json:",omitempty"`
}

func txnBody(ops ...kv) string {
	var steps []map[string]kv
	for _, op := range ops {
		steps = append(steps, map[string]kv{"KV": op})
	}
	body, err := json.Marshal(steps)
	if err != nil {
		panic(err)
	}
	return string(body)
}

// pairs decodes the result of a read or of a transaction.
func (r response) pairs() []kv {
	var pairs []kv
	var txn struct{ Results []struct{ KV kv } }
	if r.status == http.StatusOK && json.Unmarshal([]byte(r.body), &pairs) != nil {
		if err := json.Unmarshal([]byte(r.body), &txn); err != nil {
			panic(fmt.Sprintf("%v: %v", r, err))
		}
	}
	for _, result := range txn.Results {
		pairs = append(pairs, result.KV)
	}
	return pairs
}

// content has the form "app/a=1 app/b=2".
func (r response) content() string {
	var words []string
	for _, pair := range r.pairs() {
		words = append(words, pair.Key+"="+string(pair.Value))
	}
	return strings.Join(words, " ")
}
