package podrunner

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/quorum/cli"
)

// mainContainer returns the only container that the node runs. A webhook may have put a sidecar before it.
func mainContainer(obj *corev1.Pod) corev1.Container {
	i := slices.IndexFunc(obj.Spec.Containers, func(c corev1.Container) bool { return c.Name == "quorum" })
	return obj.Spec.Containers[max(i, 0)]
}

// runContainer runs the container once, and reports its readiness while it runs.
func (p *pod) runContainer(ctx context.Context, root *rootFS, restarts int32) (*corev1.ContainerStateTerminated, error) {
	spec := mainContainer(p.obj)
	if err := p.pull(ctx, spec.Image); err != nil {
		return nil, err
	}
	if err := root.reset(); err != nil {
		return nil, err
	}
	env := p.environment(ctx, spec)
	args := slices.Concat(spec.Command, spec.Args)
	for i := range args {
		args[i] = expand(args[i], env)
	}
	if len(args) == 0 {
		return nil, fmt.Errorf("container %s has no command, and the node runs no images", spec.Name)
	}
	logs, err := p.runner.logs(p.key)
	if err != nil {
		return nil, err
	}
	defer logs.Close()

	stderr := &tail{max: 2048}
	kill := make(chan struct{})
	killOnce := sync.OnceFunc(func() { close(kill) })
	started := metav1.Now()
	p.mu.Lock()
	p.process = killOnce
	p.mu.Unlock()
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		select {
		case <-p.killed:
			killOnce()
		case <-ended:
		}
	}()

	program := cli.Env{
		Args:      args[1:],
		Stdin:     strings.NewReader(""),
		Stdout:    io.Discard,
		Stderr:    io.MultiWriter(stderr, logs),
		LookupEnv: func(k string) (string, bool) { v, ok := env[k]; return v, ok },
		FS:        root,
		Listen:    p.runner.network.listen(p.obj, p.addr),
		Dial:      p.dialer(),
		Kill:      kill,
	}
	done := make(chan int, 1)
	go func() { done <- p.runner.options.Run(ctx, program) }()
	err = p.setStatus(ctx, func(s *corev1.PodStatus) {
		s.Phase = corev1.PodRunning
		c := &s.ContainerStatuses[0]
		c.RestartCount = restarts
		c.Started = new(true)
		c.State = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: started}}
	})
	code := p.probe(ctx, spec, done)
	p.mu.Lock()
	p.process = nil
	p.mu.Unlock()
	message := root.terminationMessage()
	if message == "" && code != 0 && spec.TerminationMessagePolicy == corev1.TerminationMessageFallbackToLogsOnError {
		message = stderr.String()
	}
	reason := "Completed"
	if code != 0 {
		reason = "Error"
	}
	return &corev1.ContainerStateTerminated{
		ExitCode: int32(code), Reason: reason, Message: message, StartedAt: started, FinishedAt: metav1.Now(),
	}, err
}

// pull blocks while a test has marked the image as broken.
func (p *pod) pull(ctx context.Context, image string) error {
	for shown := false; p.runner.faults.badImage(image); {
		if !shown {
			shown = true
			err := p.setStatus(ctx, func(s *corev1.PodStatus) {
				s.ContainerStatuses[0].State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{
					Reason: "ImagePullBackOff", Message: fmt.Sprintf("Back-off pulling image %q: not found", image),
				}}
			})
			if err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(mountPeriod):
		}
	}
	return nil
}

// probe runs the readiness probe until the process exits, and returns its exit code.
func (p *pod) probe(ctx context.Context, spec corev1.Container, done <-chan int) int {
	tick := time.NewTicker(probePeriod)
	defer tick.Stop()
	ask := p.readiness(spec)
	var shown bool
	for {
		select {
		case code := <-done:
			if shown {
				_ = p.setReady(ctx, false)
			}
			return code
		case <-tick.C:
		}
		now := ask(ctx) && !p.runner.faults.has(unready, p.key)
		if now != shown && p.setReady(ctx, now) == nil {
			shown = now
		}
		if shown {
			tick.Reset(readyProbePeriod)
		} else {
			tick.Reset(probePeriod)
		}
	}
}

// readiness returns the container's readiness probe; a container without one
// is ready as soon as it runs.
func (p *pod) readiness(spec corev1.Container) func(context.Context) bool {
	if spec.ReadinessProbe == nil || spec.ReadinessProbe.HTTPGet == nil {
		return func(context.Context) bool { return true }
	}
	get := spec.ReadinessProbe.HTTPGet
	url := "http://" + netip.AddrPortFrom(p.addr, containerPort(spec, get.Port)).String() + get.Path
	transport := &http.Transport{DialContext: p.runner.Dial, MaxIdleConns: 1, IdleConnTimeout: time.Second}
	c := &http.Client{Timeout: time.Second, Transport: transport}
	return func(ctx context.Context) bool {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
		if err != nil {
			return false
		}
		resp, err := c.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 1<<16))
		return resp.StatusCode >= 200 && resp.StatusCode < 400
	}
}

// tail is a writer that keeps only the last bytes written to it.
type tail struct {
	max int
	mu  sync.Mutex
	buf bytes.Buffer
}

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf.Write(b)
	if extra := t.buf.Len() - t.max; extra > 0 {
		t.buf.Next(extra)
	}
	return len(b), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buf.String()
}

// Log returns what the pods with this name have written to standard error.
func (r *Runner) Log(pod types.NamespacedName) ([]byte, error) {
	return os.ReadFile(filepath.Join(r.options.Dir, "logs", pod.Namespace, pod.Name+".log"))
}

// logs opens the file for a pod's standard error. Pods with the same name share a file.
func (r *Runner) logs(pod types.NamespacedName) (*os.File, error) {
	dir := filepath.Join(r.options.Dir, "logs", pod.Namespace)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return os.OpenFile(filepath.Join(dir, pod.Name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
}
