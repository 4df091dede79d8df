package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// quorum is a binary of this project. The benchmark uses only its released interfaces, so any release
// can be measured.
type quorum struct {
	program    string
	properties []string
	bare       bool
}

const clusterID = "bench"

func (q quorum) command(ctx context.Context, c *cluster, m *member) ([]string, error) {
	file := m.Dir + ".properties"
	args := []string{q.program, "run", "--config", file}
	if m.process != nil {
		return args, nil
	}
	var peers, initial []string
	for _, v := range c.members[:voters] {
		directoryID := base64.RawURLEncoding.EncodeToString(bytes.Repeat([]byte{byte(1 + v.ID)}, 16))
		peers, initial = append(peers, v.Peer), append(initial, fmt.Sprintf("%d@%s:%s", v.ID, v.Peer, directoryID))
	}
	lines := slices.Concat([]string{
		fmt.Sprintf("node.id=%d", m.ID),
		fmt.Sprintf("observer.only=%t", m.ID >= voters),
		fmt.Sprintf("listeners=CONTROLLER://%s,CLIENT://%s,ADMIN://%s,HEALTH://%s", m.Peer, m.Client, m.Admin, m.Health),
		"controller.quorum.bootstrap.servers=" + strings.Join(peers, ","),
		"cluster.id=" + clusterID,
		"log.dirs=" + m.Dir,
	}, c.properties, q.properties)
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil || m.ID >= voters {
		return args, err
	}
	//nolint:gosec // the program that the user wants measured
	format := exec.CommandContext(ctx, q.program, "format", "--config", file, "--cluster-id", clusterID, "--initial-controllers", strings.Join(initial, ","))
	if out, err := format.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("format member %d: %w: %s", m.ID, err, bytes.TrimSpace(out))
	}
	return args, nil
}

type quorumStatus struct {
	Role                                         string
	EpochCommitted                               bool
	LogStartOffset, FlushedOffset, HighWatermark int64
}

func (quorum) status(ctx context.Context, m *member) (s quorumStatus, err error) {
	err = ask(ctx, http.MethodGet, m.Health+"/v1/status", "", &s)
	return s, err
}

func (q quorum) state(ctx context.Context, m *member) (state, error) {
	s, err := q.status(ctx, m)
	return state{Leads: s.Role == "Leader" && s.EpochCommitted, Committed: min(s.HighWatermark, s.FlushedOffset)}, err
}

func (q quorum) connect(c *cluster, leader *member, w workload) (client, error) {
	if q.bare {
		return &bareClient{protocol: &kafkaProtocol{}, addresses: c.clientAddresses(leader)}, nil
	}
	return newProducer(c.clientAddresses(leader), w)
}

func (quorum) handOver(ctx context.Context, leader, _ *member) error {
	return ask(ctx, http.MethodPost, leader.Admin+"/v1/handoff", "{}", nil)
}

// admit has nothing to do: an observer finds the leader and fetches.
func (quorum) admit(context.Context, *member, *member) error { return nil }

// snapshot waits for all voters, because each makes its own.
func (q quorum) snapshot(ctx context.Context, c *cluster, _ *member) error {
	return await(ctx, "snapshots", func() bool {
		return !slices.ContainsFunc(c.members, func(m *member) bool {
			s, err := q.status(ctx, m)
			return err != nil || s.LogStartOffset < s.HighWatermark*9/10
		})
	})
}
