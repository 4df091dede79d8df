package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"os"
	"strconv"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// consul runs the voters as servers, and any further member as a client agent. Peer is a server's
// RPC address, Admin is for gossip, and Client is for HTTP.
type consul struct{ program string }

func (s consul) command(_ context.Context, c *cluster, m *member) ([]string, error) {
	type object = map[string]any
	port := func(address string) uint16 { return netip.MustParseAddrPort(address).Port() }

	var servers []string
	for _, v := range c.members[:voters] {
		servers = append(servers, v.Admin)
	}
	certificate := memberFile(c, m, identity.MemberFile)
	settings := object{
		"node_name":            "node-" + strconv.Itoa(m.ID),
		"data_dir":             m.Dir,
		"bind_addr":            "127.0.0.1",
		"client_addr":          "127.0.0.1",
		"retry_join":           servers,
		"retry_interval":       "200ms",
		"disable_update_check": true,
		"log_level":            "warn",
		"connect":              object{"enabled": false},
		"performance":          object{"raft_multiplier": 1},
		"limits":               object{"http_max_conns_per_client": 2 * manyWatchers},
		"ports": object{
			"server": port(m.Peer), "serf_lan": port(m.Admin), "http": port(m.Client),
			"serf_wan": -1, "dns": -1, "grpc": -1, "grpc_tls": -1,
		},
		"tls": object{"internal_rpc": object{
			"ca_file": memberFile(c, m, identity.AuthorityFile), "cert_file": certificate, "key_file": certificate,
			"verify_incoming": true, "verify_outgoing": true,
		}},
	}
	if m.ID < voters {
		settings["server"] = true
		settings["bootstrap_expect"] = voters
	}

	text, err := json.Marshal(settings)
	if err != nil {
		return nil, err
	}
	file := m.Dir + ".json"
	return []string{s.program, "agent", "-config-file", file}, os.WriteFile(file, text, 0o600)
}

func (consul) state(ctx context.Context, m *member) (state, error) {
	var self struct {
		Stats struct {
			Raft struct {
				State   string
				Term    int64 `json:"term,string"`
				Applied int64 `json:"applied_index,string"`
			}
		}
	}
	err := ask(ctx, http.MethodGet, m.Client+"/v1/agent/self", "", &self)
	raft := self.Stats.Raft
	return state{Leads: raft.State == "Leader", Epoch: raft.Term, Committed: raft.Applied}, err
}

func (consul) connect(*cluster, *member, workload) (client, error) {
	return nil, errors.New("only the family http measures Consul")
}

func (consul) startAgent(ctx context.Context, c *cluster, _, agent *member) error {
	return c.start(ctx, agent)
}
