package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/server/internal/published"
	"github.com/kraft-operator/kraft-operator/quorum/status"

	_ "embed"
)

// page.html is self-contained and requests only /v1/members.
//
//go:embed page.html
var page string

// pagePolicy allows only the page's own script and style, so that a member name or message cannot
// inject code.
var pagePolicy = "default-src 'none'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"script-src " + hashOf("script") + "; style-src " + hashOf("style")

// hashOf returns the Content-Security-Policy hash of the page's only element with that name.
func hashOf(element string) string {
	_, after, _ := strings.Cut(page, "<"+element+">")
	text, _, _ := strings.Cut(after, "</"+element+">")
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

func servePage(w http.ResponseWriter, _ *http.Request) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", pagePolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-cache") // the page changes with each release
	_, _ = w.Write([]byte(page))       // fails only if the browser has disconnected
}

const (
	aroundAge     = 900 * time.Millisecond // how long statuses are cached, so that ten open pages cost no more than one
	aroundTimeout = 800 * time.Millisecond // timeout for getting one member's status
)

// around caches the status of the other members.
type around struct {
	sync.Mutex
	at      time.Time
	members []status.Answer
}

// serveMembers collects the status of all voters, so that the page of any member shows the whole
// quorum.
func (s *Handlers) serveMembers(w http.ResponseWriter, r *http.Request) {
	v := s.View()
	if v == nil {
		WriteProblem(w, http.StatusServiceUnavailable, status.Problem{Code: status.Unavailable, Message: "the member is opening its directory"})
		return
	}
	s.around.Lock()
	if time.Since(s.around.at) > aroundAge {
		// Do not cancel with this request: other requests wait for the same result.
		s.around.members = s.askAround(context.WithoutCancel(r.Context()), v)
		s.around.at = time.Now()
	}
	members := s.around.members
	s.around.Unlock()
	writeJSON(w, http.StatusOK, status.Members{NodeID: int32(v.Self.ID), Members: members})
}

func (s *Handlers) askAround(ctx context.Context, v *published.View) []status.Answer {
	own := s.Status(v)
	answers := []status.Answer{{NodeID: own.NodeID, Status: &own}}
	for _, voter := range v.Voters {
		if voter.Key.ID != v.Self.ID {
			answers = append(answers, status.Answer{NodeID: int32(voter.Key.ID)})
		}
	}
	c := client.Client{Dial: s.Dial, Timeout: aroundTimeout}
	var wg sync.WaitGroup
	for i := range answers[1:] {
		a := &answers[i+1]
		wg.Go(func() {
			for _, n := range v.Nodes(config.Health) {
				if int32(n.ID) != a.NodeID {
					continue
				}
				m, err := c.Status(ctx, net.JoinHostPort(n.Host, strconv.Itoa(int(n.Port))))
				if err == nil {
					err = checkIdentity(m, a.NodeID, own.ClusterID)
				}
				if err != nil {
					a.Error = err.Error()
					return
				}
				a.Status = m
				return
			}
			a.Error = "it publishes no HEALTH listener"
		})
	}
	wg.Wait()
	slices.SortFunc(answers, func(a, b status.Answer) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return answers
}

// checkIdentity fails if another process has taken a voter's HEALTH address. A member that has not
// joined yet may know no cluster ID.
func checkIdentity(m *status.Member, nodeID int32, clusterID string) error {
	otherCluster := m.ClusterID != clusterID && m.ClusterID != "" && clusterID != ""
	if otherCluster || m.NodeID != nodeID {
		return fmt.Errorf("its address leads to node %d of cluster %s", m.NodeID, m.ClusterID)
	}
	return nil
}
