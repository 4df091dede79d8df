//go:build e2e

package pods

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// One copy of the pipeline's files takes half a second on a voter's link. The copies for two followers and four observers take
// three seconds, which exceeds the fetch timeout, so the quorum keeps its leader only if the followers are served first.
const (
	linkRate      = "50mbit"
	largeFiles    = 6
	largeFileSize = 512 << 10
	applyInterval = 5 * time.Second
)

// TestBandwidth is a rolling update with default settings and four observers, while the voters' interfaces have a limited rate and
// a pipeline applies large files.
func TestBandwidth(t *testing.T) {
	onPods(t, func(s *suite) {
		s.Load.Pause = 150 * time.Millisecond
		s.step("install the operator", s.Install)
		s.step("the quorum forms, with four observers", func(ctx context.Context) (string, error) {
			return s.FormWith(ctx, `{"spec":{"observers":{"replicas":4}}}`)
		})
		s.step("roll: a new image, on slow links and under large writes", s.rollOnSlowLinks)
		s.step("read everything back", s.ReadBack)
	})
}

func (s *suite) rollOnSlowLinks(ctx context.Context) (string, error) {
	first, err := s.Epoch(ctx)
	if err != nil {
		return "", err
	}
	apply, err := s.Applier(ctx)
	if err != nil {
		return "", err
	}
	links := slowLinks{suite: s, sandboxes: map[types.UID]int{}}
	if err := links.limitNewVoters(ctx); err != nil {
		return "", err
	}
	stopLimiting := repeat(100*time.Millisecond, func() error { return links.limitNewVoters(ctx) })
	var files map[string]string
	var applies []time.Duration
	stopApplying := repeat(applyInterval, func() error {
		files = randomFiles()
		begun := time.Now()
		err := apply(files)
		applies = append(applies, time.Since(begun))
		return err
	})
	rolled, err := s.RollImage(ctx)
	if err := errors.Join(err, stopApplying(), stopLimiting()); err != nil {
		return "", err
	}
	if got, want := len(links.sandboxes), 2*int(s.Voters); got != want {
		return "", fmt.Errorf("the links of %d Pods were limited, want the %d old and new Pods of the voters", got, want)
	}
	if err := errors.Join(links.lift(ctx), s.checkFiles(ctx, files)); err != nil {
		return "", err
	}
	if last, err := s.Epoch(ctx); err != nil || last != first+1 {
		return "", errors.Join(err, fmt.Errorf("the epoch went from %d to %d, want one election", first, last))
	}
	slices.Sort(applies)
	return fmt.Sprintf("%s; applying %d MiB at %s: %s", rolled, largeFiles*largeFileSize>>20, linkRate, durations(applies)), nil
}

// repeat calls do in the background, with a pause after each call, until it fails or stop is called. stop returns its error.
func repeat(pause time.Duration, do func() error) (stop func() error) {
	stopped, result := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			if err := do(); err != nil {
				result <- err
				return
			}
			select {
			case <-stopped:
				result <- nil
				return
			case <-time.After(pause):
			}
		}
	}()
	return func() error {
		close(stopped)
		return <-result
	}
}

// randomFiles returns files that do not compress.
func randomFiles() map[string]string {
	files := map[string]string{}
	for i := range largeFiles {
		content := make([]byte, largeFileSize)
		rand.Read(content)
		files[fmt.Sprint("large-", i)] = string(content)
	}
	return files
}

// checkFiles requires that the log has these files.
func (s *suite) checkFiles(ctx context.Context, files map[string]string) error {
	if err := s.put(ctx, endOfStream, "files"); err != nil {
		return err
	}
	values, err := s.valuesUpTo(ctx, endOfStream)
	if err != nil {
		return err
	}
	for name, content := range files {
		if values["routes/"+name] != content {
			return fmt.Errorf("the key routes/%s differs from the file that was applied last", name)
		}
	}
	return nil
}

// slowLinks limits what the voters' Pods send.
type slowLinks struct {
	*suite
	sandboxes map[types.UID]int // the process that holds the network namespace of each limited Pod
}

// limitNewVoters limits each Pod as soon as it has a sandbox, which starts before its member does.
func (l slowLinks) limitNewVoters(ctx context.Context) error {
	pods, err := l.Members(ctx)
	if err != nil {
		return err
	}
	for _, p := range pods {
		if p.Labels[v1alpha1.LabelPool] != v1alpha1.PoolVoters || l.sandboxes[p.UID] != 0 {
			continue
		}
		sandbox, err := scenario.ProcessOf(p.UID, "/pause")
		if err != nil {
			continue // the kubelet has not created it yet
		}
		if _, err := tc(ctx, sandbox, "qdisc replace dev eth0 root tbf burst 64kb latency 50ms rate "+linkRate); err != nil {
			return fmt.Errorf("limit the link of %s: %w", p.Name, err)
		}
		l.sandboxes[p.UID] = sandbox
	}
	return nil
}

// lift removes the limits of the running Pods. It fails unless one of them has delayed packets.
func (l slowLinks) lift(ctx context.Context) error {
	pods, err := l.Members(ctx)
	if err != nil {
		return err
	}
	delayed := false
	for _, p := range pods {
		sandbox, limited := l.sandboxes[p.UID]
		if !limited {
			continue
		}
		statistics, err := tc(ctx, sandbox, "-statistics qdisc show dev eth0")
		if err != nil {
			return err
		}
		delayed = delayed || regexp.MustCompile(`overlimits [1-9]`).MatchString(statistics)
		if _, err := tc(ctx, sandbox, "qdisc delete dev eth0 root"); err != nil {
			return err
		}
	}
	if !delayed {
		return errors.New("no voter has reached the rate of its link")
	}
	return nil
}

// tc runs that program in the network namespace of a process.
func tc(ctx context.Context, process int, arguments string) (string, error) {
	enter := []string{fmt.Sprintf("--net=/proc/%d/ns/net", process), "tc"}
	out, err := exec.CommandContext(ctx, "nsenter", append(enter, strings.Fields(arguments)...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("tc %s: %w: %s", arguments, err, out)
	}
	return string(out), nil
}

// durations are sorted.
type durations []time.Duration

func (d durations) String() string {
	const precision = 100 * time.Microsecond
	return fmt.Sprintf("median %s, at most %s (%d changes)", d[len(d)/2].Round(precision), d[len(d)-1].Round(precision), len(d))
}
