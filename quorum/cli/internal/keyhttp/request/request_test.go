package request

import (
	"bufio"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

// readHead reads a request line without its protocol, and any header lines, as the server does.
func readHead(head string) (*http.Request, error) {
	line, headers, _ := strings.Cut(head, "\n")
	if !strings.Contains(headers, "Host:") {
		headers = "Host: 127.0.0.1:8500\n" + headers
	}
	return http.ReadRequest(bufio.NewReader(strings.NewReader(line + " HTTP/1.1\n" + headers + "\n\n")))
}

func parse(t *testing.T, head string) (Request, error) {
	t.Helper()
	r, err := readHead(head)
	if err != nil {
		t.Fatalf("%q: %v", head, err)
	}
	return Parse(r)
}

func expectError(t *testing.T, input string, err error, status int, text string) {
	t.Helper()
	if refused, ok := errors.AsType[*Error](err); !ok || refused.Status != status || !strings.Contains(refused.Message, text) {
		t.Errorf("%.200q: got %#v, want %d with %q", input, err, status, text)
	}
}

var (
	keyA  = Selection{Key: "a"}
	treeA = Selection{Key: "a", Tree: true}
)

var accepted = map[string]Request{
	"GET /v1/kv/a": Read{Selection: keyA, Wait: defaultWait},
	"GET /v1/kv/a?raw=true&pretty&token=t&cached":   Read{Selection: keyA, Form: AsRaw, Pretty: true, Wait: defaultWait},
	"GET /v1/kv/a?recurse&raw&separator=/":          Read{Selection: treeA, Wait: defaultWait},
	"GET /v1/kv/a?keys&recurse&seperator=%2F":       Read{Selection: treeA, Form: AsKeys, Separator: "/", Wait: defaultWait},
	"GET /v1/kv/?recurse=1&recurse=1":               Read{Selection: Selection{Tree: true}, Wait: defaultWait},
	"GET /v1/kv/a?index=7&wait=3000ms":              Read{Selection: keyA, Index: 7, Wait: 3 * time.Second},
	"GET /v1/kv/a?index=&wait=1h&stale=":            Read{Selection: keyA, Stale: true, Wait: maxWait},
	"GET /v1/kv/a?max_stale=5s&wait=0s":             Read{Selection: keyA, Stale: true, MaxStale: 5 * time.Second, Wait: defaultWait},
	"GET /v1/kv/a?stale=False&consistent":           Read{Selection: keyA, Wait: defaultWait},
	"GET /v1/kv/a?dc=dc1&ns=default&partition=":     Read{Selection: keyA, Wait: defaultWait},
	"GET /v1/kv/a\nHost: LocalHost":                 Read{Selection: keyA, Wait: defaultWait},
	"GET /v1/kv/a\nHost: [::1]:8500":                Read{Selection: keyA, Wait: defaultWait},
	"GET /v1/kv/a\nSec-Fetch-Site: none":            Read{Selection: keyA, Wait: defaultWait},
	"GET /v1/kv/a\nSec-Fetch-Mode: cors":            Read{Selection: keyA, Wait: defaultWait}, // Node's fetch
	"PUT /v1/kv/a%2F%2F..%2Fb+c/...?flags=0":        Write{Operation: Operation{Verb: Set, Key: "a//../b+c/..."}},
	"PUT /v1/kv/a?cas=0":                            Write{Operation: Operation{Verb: CAS, Key: "a"}},
	"DELETE /v1/kv/a":                               Write{Operation: Operation{Verb: Delete, Key: "a"}},
	"DELETE /v1/kv/a?cas=9":                         Write{Operation: Operation{Verb: DeleteCAS, Key: "a", Index: 9}},
	"DELETE /v1/kv/?recurse=true":                   Write{Operation: Operation{Verb: DeleteTree}},
	"PUT /v1/txn?consistent":                        Txn{},
	"GET /v1/status/leader?stale":                   Leader{},
	"GET /v1/agent/self\nX-Consul-Token: something": Self{},
}

func TestParseAccepts(t *testing.T) {
	for head, want := range accepted {
		got, err := parse(t, head)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%q: %v (-want +got):\n%s", head, err, diff)
		}
	}
}

var refusals = []struct {
	head   string
	status int
	text   string
}{
	{"GET /v1/kv/a\nHost: page.example:8500", 403, "not loopback"},
	{"GET /v1/kv/a\nHost: 10.0.0.1", 403, "not loopback"},
	{"PUT /v1/kv/a\nOrigin: null", 403, "web pages"},
	{"GET /v1/kv/a\nSec-Fetch-Site: same-site", 403, "web pages"},

	{"GET /", 501, "/v1/kv/"},
	{"GET /v1/kv", 501, "/v1/kv/"},
	{"PUT /v1/session/create", 501, "/v1/kv/"},
	{"HEAD /v1/kv/a", 405, "GET"},
	{"POST /v1/kv/a", 405, "PUT"},
	{"GET /v1/txn", 405, "PUT"},
	{"PUT /v1/status/leader", 405, "GET"},

	{"PUT /v1/kv/a//b", 400, "%2F"},
	{"GET /v1/kv//a", 400, "%2F"},
	{"PUT /v1/kv/a/../b", 400, "%2F"},
	{"PUT /v1/kv/a/.", 400, "%2F"},
	{"PUT /v1/kv/a%ff", 400, "UTF-8"},
	{"GET /v1/kv/", 400, "a key"},
	{"PUT /v1/kv/", 400, "a key"},
	{"DELETE /v1/kv/", 400, "a key"},

	{"PUT /v1/kv/a?dc=dc2", 400, `datacenter "dc2"`},
	{"PUT /v1/txn?datacenter=dc2", 400, `datacenter "dc2"`},
	{"PUT /v1/kv/a?dc=dc1&dc=dc2", 400, "several values"},
	{"GET /v1/kv/a?ns=team", 400, "namespace"},
	{"GET /v1/kv/a\nX-Consul-Namespace: team", 400, "namespace"},
	{"GET /v1/kv/a?partition=p", 400, "partition"},
	{"GET /v1/kv/a\nX-Consul-Partition: p", 400, "partition"},

	{"GET /v1/kv/a?recursive", 400, `"recurse"`},
	{"GET /v1/kv/a?peer=other", 400, `no parameter "peer"`},
	{"GET /v1/kv/a?index=-1", 400, "X-Consul-Index"},
	{"GET /v1/kv/a?index=1&wait=30", 400, "30s"},
	{"GET /v1/kv/a?max_stale=-1s", 400, "max_stale"},
	{"GET /v1/kv/a?stale&consistent", 400, "exclude"},

	{"PUT /v1/kv/a?cas=1;x", 400, "semicolon"},
	{"PUT /v1/kv/a?cas", 400, "ModifyIndex"},
	{"PUT /v1/kv/a?cas=-1", 400, "ModifyIndex"},
	{"PUT /v1/kv/a?CAS=1", 400, `no parameter "CAS"`},
	{"PUT /v1/txn?cas=1", 400, `no parameter "cas"`},
	{"PUT /v1/kv/a?flags=42", 501, "flags"},
	{"PUT /v1/kv/a?acquire=id", 501, "locks"},
	{"PUT /v1/kv/a?release=id", 501, "locks"},
	{"DELETE /v1/kv/a?recurse&cas=1", 400, "exclude"},
	{"DELETE /v1/kv/a?recurse=false", 400, "omit it"},
	{"DELETE /v1/kv/a?keys", 400, `no parameter "keys"`},
}

func TestParseRefuses(t *testing.T) {
	for _, c := range refusals {
		_, err := parse(t, c.head)
		expectError(t, c.head, err, c.status, c.text)
	}
}

// expectRefusal requires a status that no client takes for a result, an outage or an unknown outcome.
func expectRefusal(t *testing.T, err error) {
	t.Helper()
	if refused, ok := errors.AsType[*Error](err); !ok || !slices.Contains([]int{400, 403, 405, 413, 501}, refused.Status) {
		t.Fatalf("got %#v, want a refusal", err)
	}
}

func FuzzParse(f *testing.F) {
	for head := range accepted {
		f.Add(head)
	}
	for _, c := range refusals {
		f.Add(c.head)
	}

	f.Fuzz(func(t *testing.T, head string) {
		r, err := readHead(head)
		if err != nil {
			return
		}
		parsed, err := Parse(r)
		if err != nil {
			expectRefusal(t, err)
			return
		}

		// The parameters as a lenient server would take them.
		given := url.Values{}
		for _, parameter := range strings.FieldsFunc(r.URL.RawQuery, func(c rune) bool { return c == '&' || c == ';' }) {
			escaped, value, _ := strings.Cut(parameter, "=")
			name, _ := url.QueryUnescape(escaped)
			value, _ = url.QueryUnescape(value)
			given.Add(strings.ToLower(name), value)
		}
		if slices.ContainsFunc(given["dc"], func(dc string) bool { return dc != "" && dc != Datacenter }) {
			t.Fatalf("got %+v for another datacenter", parsed)
		}

		switch parsed := parsed.(type) {
		case Read:
			mayBeStale := given.Has("stale") || given.Has("max_stale")
			if keysPath+parsed.Key != r.URL.Path || (parsed.Stale && !mayBeStale) || parsed.Wait <= 0 || parsed.Wait > maxWait {
				t.Fatalf("got %+v", parsed)
			}
		case Write:
			if keysPath+parsed.Key != r.URL.Path || !utf8.ValidString(parsed.Key) || parsed.OnTree() != given.Has("recurse") {
				t.Fatalf("got %+v", parsed)
			}
			for _, cas := range given["cas"] {
				index, err := strconv.ParseUint(cas, 10, 64)
				if err != nil || index != parsed.Index || (parsed.Verb != CAS && parsed.Verb != DeleteCAS) {
					t.Fatalf("got %+v, which lacks the condition %q", parsed, cas)
				}
			}
		case Txn, Leader, Self:
		}
	})
}
