package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// errNotAllowed means that a key does not accept a value. It needs no detail, because Parse's message
// already lists the allowed values (Key.Type).
var errNotAllowed = errors.New("not allowed")

// Error lists all problems of a file. It prints as one line.
type Error struct {
	File     string
	Problems []string
}

func (e *Error) Error() string {
	return oneLine.Replace(e.File + ": " + strings.Join(e.Problems, "; "))
}

// maxProblems limits how many problems Parse reports, in case the file is not a configuration at all.
const maxProblems = 20

var oneLine = strings.NewReplacer("\n", `\n`, "\r", `\r`)

// Parse reads and checks a whole file. Name is only used in messages. The error is an *Error.
func Parse(name string, data []byte, host Host) (*Config, error) {
	bad := &Error{File: name}
	complain := func(format string, args ...any) { bad.Problems = append(bad.Problems, fmt.Sprintf(format, args...)) }

	text, err := decodeText(data)
	if err != nil {
		complain("%v", err)
		return nil, bad
	}
	properties, err := readProperties(text)
	if err != nil {
		complain("%v", err)
		return nil, bad
	}
	seen := map[string]int{}
	values := map[string]property{}
	for _, p := range properties {
		if len(bad.Problems) >= maxProblems {
			complain("and more: is it the properties file of a member?")
			return nil, bad
		}
		if first, ok := seen[p.key]; ok {
			complain("line %d: %s is set again (first on line %d)", p.line, p.key, first)
			continue
		}
		seen[p.key] = p.line
		if !known(p.key) {
			complain("line %d: %s=%s: unknown key%s", p.line, p.key, p.value, suggest(p.key))
			continue
		}
		if p.value, err = expand(strings.TrimRightFunc(p.value, unicode.IsSpace), host.LookupEnv); err != nil {
			complain("line %d: %s=%s: %v", p.line, p.key, p.value, err)
			continue
		}
		values[p.key] = p
	}

	// The timeout is no Default of its key, because a written value also limits the wait for Tables.
	c := &Config{File: name, Set: map[string]string{}, ShutdownTimeout: 5 * time.Second}
	for _, k := range keys {
		p, ok := values[k.Name]
		if ok && p.value != "" {
			c.Set[k.Name] = p.value
		}
		switch {
		case ok && p.value != "":
			if err := k.set(c, p.value); err != nil {
				complain("line %d: %s=%s: expected %s%s%s", p.line, k.Name, p.value, k.Type, quotes(p.value), detail(err))
			}
		case k.Default != "":
			if err := k.set(c, k.Default); err != nil {
				panic(fmt.Sprintf("default of %s: %v", k.Name, err))
			}
		case k.Required && seen[k.Name] == 0:
			complain("%s is missing: expected %s", k.Name, k.Type)
		case k.Required && ok:
			complain("line %d: %s is empty: expected %s", p.line, k.Name, k.Type)
		}
	}
	if len(bad.Problems) == 0 {
		c.finish(host, complain)
	}
	if len(bad.Problems) > 0 {
		return nil, bad
	}
	return c, nil
}

// finish checks rules that involve several keys, and fills in derived values.
func (c *Config) finish(host Host, complain func(string, ...any)) {
	if c.LogDir == "" {
		complain("log.dirs is missing: expected one absolute path")
	}
	if len(c.StaticVoters) == 0 && len(c.Bootstrap) == 0 {
		complain("controller.quorum.bootstrap.servers is missing: expected HOST:PORT,… (or controller.quorum.voters)")
	}
	if c.ObserverOnly {
		if _, ok := c.StaticVoters.ByID(c.NodeID); ok {
			complain("observer.only=true: node.id=%d is in controller.quorum.voters: use false, or another id", c.NodeID)
		}
	}
	if _, votes := c.StaticVoters.ByID(c.NodeID); c.RandomClusterID && (!votes || len(c.StaticVoters) > 1) {
		complain("cluster.id=%s: node.id=%d is not the only voter in controller.quorum.voters: "+
			"use the ID that all members of the quorum share", RandomID, c.NodeID)
	}
	if c.ObserverOnly && c.AutoJoin {
		complain("controller.quorum.auto.join.enable=true: observer.only=true keeps this member from ever becoming a voter: use only one of them")
	}
	if c.MaxRequestBytes < c.MaxBatchBytes+64<<10 {
		complain("socket.request.max.bytes=%d: expected at least message.max.bytes plus 65536, %d", c.MaxRequestBytes, c.MaxBatchBytes+64<<10)
	}
	if c.MaxQueuedBytes < int64(c.MaxBatchBytes+64<<10) {
		complain("queued.max.request.bytes=%d: expected at least message.max.bytes plus 65536, %d", c.MaxQueuedBytes, c.MaxBatchBytes+64<<10)
	}
	if c.Set[fetchMaxWaitKey] == "" {
		c.FetchMaxWait = c.defaultFetchWait()
	}
	if c.FetchMaxWait >= c.RequestTimeout {
		complain("controller.quorum.fetch.max.wait.ms=%d: expected less than controller.quorum.request.timeout.ms, %d",
			c.FetchMaxWait.Milliseconds(), c.RequestTimeout.Milliseconds())
	}
	// An idle leader holds each Fetch for FetchMaxWait. The follower must not time out in the meantime.
	if c.FetchMaxWait >= c.FetchTimeout {
		complain("controller.quorum.fetch.max.wait.ms=%d: expected less than controller.quorum.fetch.timeout.ms, %d",
			c.FetchMaxWait.Milliseconds(), c.FetchTimeout.Milliseconds())
	}
	derive := len(c.Bootstrap) == 0
	for i, v := range c.StaticVoters {
		e := &v.Endpoints[0]
		e.Name = c.ControllerListener
		if derive {
			c.Bootstrap = append(c.Bootstrap, raft.Destination{ID: raft.NodeID(-2 - i), Host: e.Host, Port: e.Port})
		}
	}
	c.checkListeners(complain)
	c.advertise(host, complain)
}

const fetchMaxWaitKey = "controller.quorum.fetch.max.wait.ms"

// defaultFetchWait shortens the default wait for a fetch timeout below the default. A follower's timer runs while an idle leader
// holds its Fetch, so the quorum tolerates a stall only for the difference. An observer starts no election, and keeps the long
// wait if it can, which costs the leader less.
func (c *Config) defaultFetchWait() time.Duration {
	const defaultFetchTimeout = 2 * time.Second
	if c.FetchTimeout >= defaultFetchTimeout || (c.ObserverOnly && c.FetchMaxWait < c.FetchTimeout) {
		return c.FetchMaxWait
	}
	return c.FetchTimeout / 10
}

func (c *Config) checkListeners(complain func(string, ...any)) {
	allowed := []string{c.ControllerListener, Client, Admin, Health, External}
	for _, l := range c.Listeners {
		if !slices.Contains(allowed, l.Name) {
			complain("listeners=%s://%s: expected only the names %s", l.Name, hostPort(l), strings.Join(allowed, ", "))
		}
	}
	if _, ok := c.Listener(c.ControllerListener); !ok {
		complain("listeners has no %s://HOST:PORT: add one for controller.listener.names", c.ControllerListener)
	}
	if _, inside := c.Listener(Client); c.ServesExternal() && !inside {
		complain("listeners has %s and no %s: use both, because members forward client requests over %[2]s", External, Client)
	}
	for _, a := range c.Advertised {
		if _, ok := c.Listener(a.Name); !ok {
			complain("advertised.listeners=%s://%s: expected only names that listeners has", a.Name, hostPort(a))
		}
	}
}

// advertise determines each listener's advertised address. It uses the first of these that is
// available: advertised.listeners, the bound address, this member's entry in controller.quorum.voters,
// the host name. The result is never a wildcard such as 0.0.0.0, which others could not dial.
func (c *Config) advertise(host Host, complain func(string, ...any)) {
	named := c.Advertised
	c.Advertised = nil
	for _, l := range c.Listeners {
		a, ok := raft.Find(named, l.Name)
		if ok && wildcard(a.Host) {
			complain("advertised.listeners=%s://%s: expected a host that others can reach, not a wildcard", a.Name, hostPort(a))
		}
		if !ok {
			a = l
			if self, static := c.StaticVoters.ByID(c.NodeID); wildcard(a.Host) && static {
				a.Host = self.Endpoints[0].Host
			}
			if wildcard(a.Host) {
				a.Host = host.Hostname
			}
			if a.Host == "" {
				complain("listeners=%s://%s binds every address: use advertised.listeners to say how others reach it", l.Name, hostPort(l))
			}
		}
		c.Advertised = append(c.Advertised, a)
	}
}

func wildcard(host string) bool {
	if host == "" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsUnspecified()
}

var reference = regexp.MustCompile(`\$\{([^}]*)\}`)

// expand replaces ${env:NAME}. The inserted text is not expanded again.
func expand(value string, lookup func(string) (string, bool)) (string, error) {
	var err error
	out := reference.ReplaceAllStringFunc(value, func(m string) string {
		name, ok := strings.CutPrefix(m[2:len(m)-1], "env:")
		if !ok || name == "" {
			err = fmt.Errorf("%s: expected ${env:NAME}", m)
			return m
		}
		if lookup != nil {
			if v, ok := lookup(name); ok {
				return v
			}
		}
		err = fmt.Errorf("environment variable %s is not set", name)
		return m
	})
	if err != nil {
		return value, err
	}
	return out, nil
}

// quotes returns a hint for a value that is quoted as in a shell or in YAML.
func quotes(value string) string {
	if first, last := value[0], value[len(value)-1]; len(value) > 1 && first == last && (first == '"' || first == '\'') {
		return ", without quotes"
	}
	return ""
}

func detail(err error) string {
	if err == nil || errors.Is(err, errNotAllowed) {
		return ""
	}
	return " (" + err.Error() + ")"
}

// suggest names the known key closest to an unknown one, if it is close.
func suggest(name string) string {
	best, bestDistance := "", 4
	for _, k := range keys {
		if d := distance(name, k.Name); d < bestDistance {
			best, bestDistance = k.Name, d
		}
	}
	if best == "" {
		return ""
	}
	return ": did you mean " + best + "?"
}

// distance returns the Levenshtein distance.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// RandomID is the value of cluster.id with which a single voter draws its own ID. If it loses its
// directory, its clients then notice that it has another log.
const RandomID = "random"

func (c *Config) setClusterID(value string) {
	if value == RandomID {
		c.RandomClusterID = true
		return
	}
	c.ClusterID = value
}

// ValidClusterID reports whether s is a valid value of cluster.id.
func ValidClusterID(s string) bool {
	for _, r := range s {
		if r <= ' ' || r > '~' {
			return false
		}
	}
	return len(s) >= 1 && len(s) <= 128
}

var (
	listenerName = regexp.MustCompile(`^[A-Z][A-Z0-9_-]{0,63}$`).MatchString
	topicChars   = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`).MatchString
)

// ValidTopicName reports whether s is allowed as topic.name.
func ValidTopicName(s string) bool { return topicChars(s) && s != "." && s != ".." }

func oneDir(s string) bool { return filepath.IsAbs(s) && !strings.Contains(s, ",") }

// list splits at commas and trims; an empty element is an error.
func list(value string) ([]string, error) {
	parts := strings.Split(value, ",")
	for i, p := range parts {
		parts[i] = strings.TrimSpace(p)
		if parts[i] == "" {
			return nil, errors.New("an element is empty")
		}
	}
	return parts, nil
}

func parseListeners(value string) ([]raft.Endpoint, error) {
	parts, err := list(value)
	if err != nil {
		return nil, err
	}
	var out []raft.Endpoint
	for _, p := range parts {
		name, address, ok := strings.Cut(p, "://")
		if !ok || !listenerName(name) {
			return nil, fmt.Errorf("%q is not a valid NAME://HOST:PORT", p)
		}
		host, port, err := ParseHostPort(address)
		if err != nil {
			return nil, err
		}
		if _, double := raft.Find(out, name); double {
			return nil, fmt.Errorf("%s appears twice", name)
		}
		for _, o := range out {
			if port != 0 && o.Port == port && o.Host == host {
				return nil, fmt.Errorf("%s and %s are on the same address", o.Name, name)
			}
		}
		out = append(out, raft.Endpoint{Name: name, Host: host, Port: port})
	}
	return out, nil
}

func parseServers(value string) ([]raft.Destination, error) {
	parts, err := list(value)
	if err != nil {
		return nil, err
	}
	var out []raft.Destination
	for i, p := range parts {
		host, port, err := ParseAddress(p)
		if err != nil {
			return nil, err
		}
		out = append(out, raft.Destination{ID: raft.NodeID(-2 - i), Host: host, Port: port})
	}
	return out, nil
}

func parseVoters(value string) (raft.VoterSet, error) {
	parts, err := list(value)
	if err != nil {
		return nil, err
	}
	var voters []raft.Voter
	for _, p := range parts {
		id, address, ok := strings.Cut(p, "@")
		n, err := strconv.ParseInt(id, 10, 32)
		if !ok || err != nil || n < 0 {
			return nil, fmt.Errorf("%q is not a valid ID@HOST:PORT", p)
		}
		host, port, err := ParseHostPort(address)
		if err != nil {
			return nil, err
		}
		if wildcard(host) || port == 0 {
			return nil, fmt.Errorf("%q cannot be reached", p)
		}
		voters = append(voters, raft.Voter{
			Key:       raft.ReplicaKey{ID: raft.NodeID(n)},
			Endpoints: []raft.Endpoint{{Name: Controller, Host: host, Port: port}},
		})
	}
	return raft.NewVoterSet(voters...)
}

func parseProtocolMap(c *Config, value string) error {
	parts, err := list(value)
	if err != nil {
		return err
	}
	for _, p := range parts {
		name, protocol, ok := strings.Cut(p, ":")
		if !ok || !listenerName(name) || protocol != "PLAINTEXT" {
			return fmt.Errorf("%q is not supported", p)
		}
		c.Plaintext = append(c.Plaintext, name)
	}
	return nil
}

// ParseAddress is ParseHostPort for an address that other members must be able to dial.
func ParseAddress(s string) (host string, port uint16, err error) {
	if host, port, err = ParseHostPort(s); err == nil && (wildcard(host) || port == 0) {
		err = fmt.Errorf("%q cannot be reached", s)
	}
	return host, port, err
}

// ParseEndpoints parses NAME://HOST:PORT,… by the rules of advertised.listeners.
func ParseEndpoints(value string) ([]raft.Endpoint, error) {
	endpoints, err := parseListeners(value)
	for _, e := range endpoints {
		if _, _, err := ParseAddress(hostPort(e)); err != nil {
			return nil, err
		}
	}
	return endpoints, err
}

// ParseHostPort splits HOST:PORT. IPv6 addresses are in brackets, and the host may be empty.
func ParseHostPort(s string) (host string, port uint16, err error) {
	host, p, err := net.SplitHostPort(s)
	if err != nil {
		return "", 0, fmt.Errorf("%q is not a valid HOST:PORT", s)
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("%q: port %q is not from 0 to 65535", s, p)
	}
	if strings.ContainsAny(host, " /@,") {
		return "", 0, fmt.Errorf("%q: %q is not a valid host", s, host)
	}
	return host, uint16(n), nil
}

func hostPort(e raft.Endpoint) string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }
