// Package request parses the requests of Consul's key-value API. It does no I/O. It refuses every
// request that it does not understand completely, because a condition or a datacenter that is
// ignored turns into a wrong write.
//
// request.go has the routes, query.go the parameters, and txn.go the body of a transaction.
//
// Do not rely on this package: it may change with any release.
package request

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"
)

// Datacenter is the name of the only datacenter. It is Consul's default.
const Datacenter = "dc1"

// Request is a Read, Write, Txn, Leader or Self.
//
//sumtype:decl
type Request interface{ isRequest() }

// Read is GET /v1/kv/KEY.
type Read struct {
	Selection
	Form      Form
	Separator string // for AsKeys: each key is cut after the first one that follows Key
	Pretty    bool

	Stale    bool          // the read need not be linearizable
	MaxStale time.Duration // if not 0, Stale applies only while the last contact is this recent

	Index uint64 // if not 0, the read waits while its result has this index
	Wait  time.Duration
}

// Write is PUT or DELETE /v1/kv/KEY. The value of a PUT is the body, which the caller reads.
type Write struct{ Operation }

// Txn is PUT /v1/txn. ParseOperations parses its body.
type Txn struct{ Pretty bool }

// Leader is GET /v1/status/leader, which several clients use as a health check.
type Leader struct{}

// Self is GET /v1/agent/self, which older tools request at their start.
type Self struct{}

func (Read) isRequest()   {}
func (Write) isRequest()  {}
func (Txn) isRequest()    {}
func (Leader) isRequest() {}
func (Self) isRequest()   {}

// Selection is one key, or a tree: all keys that start with Key.
type Selection struct {
	Key  string
	Tree bool
}

// Form is what a Read returns for each key.
type Form uint8

// The forms of a result.
const (
	AsPairs Form = iota // JSON objects with the key, value and index
	AsKeys              // JSON strings
	AsRaw               // the bytes of a single value
)

// Error is an error with the HTTP status of its response.
type Error struct {
	Status  int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error.
func Errorf(status int, format string, args ...any) error {
	return &Error{Status: status, Message: fmt.Sprintf(format, args...)}
}

func malformed(format string, args ...any) error {
	return Errorf(http.StatusBadRequest, format, args...)
}

// Parse parses all of a request but its body. Each error is an *Error.
func Parse(r *http.Request) (Request, error) {
	if err := checkNoWebPage(r); err != nil {
		return nil, err
	}
	parse, err := route(r.Method, r.URL)
	if err != nil {
		return nil, err
	}

	q, err := parseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	if err := checkScope(q, r.Header); err != nil {
		return nil, err
	}
	return parse(strings.TrimPrefix(r.URL.Path, keysPath), q)
}

// checkNoWebPage keeps out the pages that a browser on the same machine shows. A page can reach
// loopback directly, or by a name of its own that resolves to it.
func checkNoWebPage(r *http.Request) error {
	host := (&url.URL{Host: r.Host}).Hostname()
	if ip, _ := netip.ParseAddr(host); !ip.IsLoopback() && !strings.EqualFold(host, "localhost") {
		return Errorf(http.StatusForbidden, "the host %q is not loopback: use 127.0.0.1 or localhost", host)
	}

	site := r.Header.Get("Sec-Fetch-Site")
	if r.Header.Get("Origin") != "" || (site != "" && site != "none") {
		return Errorf(http.StatusForbidden, "requests from web pages are not served")
	}
	return nil
}

const keysPath = "/v1/kv/"

// parser parses the requests of one route. Only those below keysPath have a key.
type parser func(key string, q query) (Request, error)

// routes has the parsers by path and method.
var routes = map[string]map[string]parser{
	keysPath:            {http.MethodGet: parseRead, http.MethodPut: parsePut, http.MethodDelete: parseDelete},
	"/v1/txn":           {http.MethodPut: parseTxn},
	"/v1/status/leader": {http.MethodGet: func(_ string, q query) (Request, error) { return Leader{}, q.allow() }},
	"/v1/agent/self":    {http.MethodGet: func(_ string, q query) (Request, error) { return Self{}, q.allow() }},
}

// route never fails with 404, which clients take for an empty result.
func route(method string, u *url.URL) (parser, error) {
	path := u.Path
	if strings.HasPrefix(path, keysPath) {
		if err := checkPath(u); err != nil {
			return nil, err
		}
		path = keysPath
	}

	methods, served := routes[path]
	switch {
	case !served:
		return nil, Errorf(http.StatusNotImplemented, "only /v1/kv/, /v1/txn, /v1/status/leader and /v1/agent/self are served")
	case methods[method] == nil:
		return nil, Errorf(http.StatusMethodNotAllowed, "%s is not served at %s: read with GET, and write with PUT", method, path)
	}
	return methods[method], nil
}

// checkPath refuses a path that Consul would redirect to another key, and a key that JSON cannot hold.
func checkPath(u *url.URL) error {
	if !utf8.ValidString(u.Path) {
		return malformed("the path %q is not UTF-8", u.Path)
	}

	path := u.EscapedPath()
	hasDots := strings.Contains(path+"/", "/./") || strings.Contains(path+"/", "/../")
	if hasDots || strings.Contains(path, "//") {
		return malformed(`the path has "//", "." or "..": if the key really has them, write its slashes as %%2F`)
	}
	return nil
}
