package poll

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/printable"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	quorum "github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// Target is a member's current address. The operator uses the Pod's IP, because DNS may still point to
// the previous Pod.
type Target struct {
	NodeID int32
	IP     string
	Host   string      // its name in DNS
	TLS    *tls.Config // the operator's client certificate and the member's CA; nil for plaintext
}

// BackupTarget returns the target for the backup's Pod.
func BackupTarget(ip string) Target { return Target{NodeID: v1alpha1.BackupNodeID, IP: ip} }

// Admin is what the reconciler needs from a running quorum.
type Admin interface {
	// Look requests the status of all targets concurrently. The responses are in the targets' order, with
	// nil for a member that did not respond in time.
	Look(ctx context.Context, targets []Target) ([]*status.Member, Errors)
	// HandOff asks a leader to start a handoff. A *status.Problem is the leader's refusal.
	HandOff(ctx context.Context, leader Target, request status.HandoffRequest) (*status.HandoffAccepted, error)
	// ChangeVoters asks a leader to add or remove a voter, and returns when that
	// is committed. A *status.Problem is the leader's refusal.
	ChangeVoters(ctx context.Context, leader Target, request status.VotersRequest) error
	// Backup requests the state of the backup's Pod. It returns nil if that does not respond in time.
	Backup(ctx context.Context, pod Target) *status.Backup
}

const (
	// StatusTimeout limits one status request, so that a slow member does not delay the others' responses. It
	// grows while the operator is short of CPU: see withStatusTimeout.
	StatusTimeout = time.Second
	// requestTimeout limits every request. A request for a handoff only starts it, and the result is polled later.
	requestTimeout = 5 * time.Second
)

// admin sends requests to the members' HEALTH and ADMIN listeners. Users choose the members' image, so it cuts and escapes
// all text in the responses.
type admin struct{ client *quorum.Client }

// NewAdmin returns an Admin that dials with the given function, or with the default dialer if it
// is nil.
func NewAdmin(dial quorum.DialFunc) Admin {
	return admin{&quorum.Client{Dial: dial, Timeout: requestTimeout}}
}

// withStatusTimeout returns a context that ends after StatusTimeout, plus the time that ten calls of yield take.
// With runtime.Gosched, that is how long a goroutine waits ten times for the CPU, which is more often than a
// request does. An operator that is short of CPU thus does not mistake its own delays for a silent member.
func withStatusTimeout(ctx context.Context, yield func()) (context.Context, context.CancelFunc) {
	const steps = 10
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for range steps {
			select {
			case <-ctx.Done():
				return
			case <-time.After(StatusTimeout / steps): //nolint:forbidigo // its test runs in virtual time
				yield()
			}
		}
	}()
	return ctx, cancel
}

func (a admin) Look(ctx context.Context, targets []Target) ([]*status.Member, Errors) {
	ctx, cancel := withStatusTimeout(ctx, runtime.Gosched)
	defer cancel()
	answers, look := make([]*status.Member, len(targets)), limitResponses(a.client)
	errs := make([]error, len(targets))
	var wg sync.WaitGroup
	for i, t := range targets {
		address := t.address(resources.HealthPort)
		if t.TLS != nil {
			// Use TLS to authenticate the response, because the operator deletes Pods based on it.
			address = "https://" + t.address(resources.AdminPort)
		}
		wg.Go(func() {
			answer, err := t.client(look).Status(ctx, address)
			answers[i] = printable.Fields(answer)
			errs[i] = err
		})
	}
	wg.Wait()
	return answers, errorsOf(targets, errs)
}

// HandOff does not follow redirects. A leader that has just resigned would redirect to its successor,
// which must not hand off again.
func (a admin) HandOff(ctx context.Context, leader Target, request status.HandoffRequest) (*status.HandoffAccepted, error) {
	accepted, err := leader.client(limitResponses(a.client)).Handoff(ctx, leader.address(resources.AdminPort), request, true)
	return printable.Fields(accepted), printableProblem(err)
}

func (a admin) ChangeVoters(ctx context.Context, leader Target, request status.VotersRequest) error {
	return printableProblem(leader.client(limitResponses(a.client)).ChangeVoters(ctx, leader.address(resources.AdminPort), request))
}

func printableProblem(err error) error {
	if problem, ok := errors.AsType[*status.Problem](err); ok {
		return printable.Fields(problem)
	}
	return err
}

func (a admin) Backup(ctx context.Context, pod Target) *status.Backup {
	ctx, cancel := withStatusTimeout(ctx, runtime.Gosched)
	defer cancel()
	state, _ := limitResponses(a.client).BackupStatus(ctx, pod.address(resources.HealthPort))
	return printable.Fields(state)
}

// client returns c with this member's TLS settings.
func (t Target) client(c *quorum.Client) *quorum.Client {
	if t.TLS == nil {
		return c
	}
	return &quorum.Client{Dial: c.Dial, Timeout: c.Timeout, Security: &quorum.Security{TLS: t.TLS}}
}

func (t Target) address(port int) string { return net.JoinHostPort(t.IP, strconv.Itoa(port)) }
