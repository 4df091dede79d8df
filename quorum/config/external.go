package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// ServesExternal reports whether the member listens for clients in another network. A controller
// listener that happens to be named EXTERNAL does not count.
func (c *Config) ServesExternal() bool {
	_, listens := c.Listener(External)
	return listens && c.ControllerListener != External
}

// ParseExternalAddresses reads the file that external.addresses.file names: one line NODEID=HOST:PORT for each member.
func ParseExternalAddresses(file []byte) (map[raft.NodeID]raft.Endpoint, error) {
	lines, err := ReadProperties(file)
	if err != nil {
		return nil, err
	}
	addresses := map[raft.NodeID]raft.Endpoint{}
	for _, key := range slices.Sorted(maps.Keys(lines)) {
		id, err := strconv.ParseUint(key, 10, 31)
		if err != nil {
			return nil, fmt.Errorf("%q is not a valid node id: expected lines such as 0=q0.example.com:9094", key)
		}
		host, port, err := ParseHostPort(strings.TrimSpace(lines[key]))
		if err != nil {
			return nil, fmt.Errorf("node %d: %w", id, err)
		}
		if wildcard(host) || port == 0 || len(host) > maxHostBytes {
			return nil, fmt.Errorf("node %d: no client can dial %.300q: expected a host and a port, such as q0.example.com:9094", id, lines[key])
		}
		addresses[raft.NodeID(id)] = raft.Endpoint{Name: External, Host: host, Port: port}
	}
	return addresses, nil
}

// maxHostBytes is the maximum length of a DNS name.
const maxHostBytes = 253
