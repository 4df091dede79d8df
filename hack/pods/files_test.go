//go:build e2e

package pods

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

var (
	filesResults = flag.String("files", "", "run the benchmark TestFiles, and write its results to this `FILE`")
	filesChanges = flag.Int("files-changes", 41, "the number of changes that TestFiles measures")
)

const (
	filesPods = 5
	// A kubelet updates a Pod's volumes every 60 to 90 s. At this interval, the changes fall at all points of that period.
	changeInterval = 3 * time.Second
)

// TestFiles measures the time from a write until several Pods have it in a file: through quorum sync,
// through a sidecar that watches a ConfigMap, and through a mounted ConfigMap.
func TestFiles(t *testing.T) {
	if *filesResults == "" {
		t.Skip("a benchmark: make bench-files runs it")
	}
	if *filesChanges < 1 {
		t.Fatal("-files-changes must be at least 1")
	}
	onPods(t, func(s *suite) {
		b := &filesBenchmark{suite: s}
		s.Sample = "config/samples" // the README's quorum
		s.Eager = true
		s.Load.Pause = 150 * time.Millisecond
		s.step("install the operator", s.Install)
		s.step("apply config/samples: the quorum forms", s.FormInHaste)
		s.step("start a sidecar that keeps keys as files", s.StartSidecar)
		s.step("start sidecars that watch a ConfigMap", b.startWatchers)
		s.step("from a write to the files, beside ConfigMaps", b.compareWithConfigMaps)
		s.step("one change among 10,000 files", b.changeOneOfMany)
		s.step("read everything back", s.ReadBack)
		s.step("record the results", b.record)
	}, "configmapwatch")
}

type filesBenchmark struct {
	*suite
	watchers []scenario.SidecarPod
	results  []string // lines in Go's benchmark format
}

// watchersManifest takes the namespace, the number of Pods and the image.
const watchersManifest = `
apiVersion: v1
kind: ConfigMap
metadata: {name: watched, namespace: %[1]s}
data: {value: "0"}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: watcher, namespace: %[1]s}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: watcher, namespace: %[1]s}
rules: [{apiGroups: [""], resources: [configmaps], resourceNames: [watched], verbs: [watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: watcher, namespace: %[1]s}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: watcher}
subjects: [{kind: ServiceAccount, name: watcher, namespace: %[1]s}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: watcher, namespace: %[1]s}
spec:
  replicas: %[2]d
  selector: {matchLabels: {app: watcher}}
  template:
    metadata: {labels: {app: watcher}}
    spec:
      serviceAccountName: watcher
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      volumes: [{name: files, emptyDir: {}}]
      containers:
      - name: sidecar
        image: %[3]s
        command: [/configmapwatch, watched, /files]
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: files, mountPath: /files}]
`

const watchedFile = "files/current/value"

// startWatchers returns once each Pod has the file, and so an open watch.
func (b *filesBenchmark) startWatchers(ctx context.Context) (string, error) {
	if err := b.apply(ctx, fmt.Sprintf(watchersManifest, b.Namespace, filesPods, os.Getenv("KRAFT_TEST_WATCH_IMAGE"))); err != nil {
		return "", err
	}

	return "each Pod has the ConfigMap as a file", b.Wait(ctx, 3*time.Minute, func(ctx context.Context) (string, error) {
		var list corev1.PodList
		err := b.Kube.List(ctx, &list, client.InNamespace(b.Namespace), client.MatchingLabels{"app": "watcher"})
		if err != nil || len(list.Items) != filesPods {
			return "the watching Pods", err
		}

		b.watchers = nil
		for _, pod := range list.Items {
			sidecar, err := scenario.ProcessOf(pod.UID, "/configmapwatch")
			root := fmt.Sprintf("/proc/%d/root", sidecar)
			if err == nil {
				_, err = os.Stat(filepath.Join(root, watchedFile))
			}
			if err != nil {
				return "the file of " + pod.Name, err
			}
			b.watchers = append(b.watchers, scenario.SidecarPod{Name: pod.Name, Sidecar: sidecar, Root: root})
		}
		return "", nil
	})
}

func (b *filesBenchmark) compareWithConfigMaps(ctx context.Context) (string, error) {
	pods, err := b.scaleSidecars(ctx, filesPods)
	if err != nil {
		return "", err
	}
	write, err := b.keyWriter(ctx, "value")
	if err != nil {
		return "", err
	}

	b.Printf("     change the key and both ConfigMaps %d times, and wait for the kubelets", *filesChanges)
	synced := &delivery{pods: pods, file: "files/value", write: write, interval: changeInterval, poll: time.Millisecond}
	watched := &delivery{
		pods: b.watchers, file: watchedFile, write: b.configMapWriter("watched"), interval: changeInterval, poll: time.Millisecond,
	}
	mounted := &delivery{
		pods: pods, file: "mounted/value", write: b.configMapWriter("mounted"), interval: changeInterval, poll: 100 * time.Millisecond,
	}
	group, running := errgroup.WithContext(ctx)
	for _, d := range []*delivery{synced, watched, mounted} {
		group.Go(func() error { return d.measure(running) })
		time.Sleep(changeInterval / 3) // so that their changes do not compete for the CPU
	}
	if err := group.Wait(); err != nil {
		return "", err
	}

	// The five-minute average covers this step.
	averages, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "", err
	}
	load := strings.Fields(string(averages))[1]
	b.results = append(b.results,
		fmt.Sprintf("BenchmarkLog/files=pods/system=ours 1 %s %s load", synced.figures(), load),
		fmt.Sprintf("BenchmarkLog/files=pods/system=configmap-watch 1 %s", watched.figures()),
		fmt.Sprintf("BenchmarkLog/files=pods/system=configmap 1 %s", mounted.figures()))
	return fmt.Sprintf("quorum sync: %s; watched ConfigMap: %s; mounted ConfigMap: %s; load average %s",
		synced.figures(), watched.figures(), mounted.figures(), load), nil
}

func (b *filesBenchmark) changeOneOfMany(ctx context.Context) (string, error) {
	pods, err := b.scaleSidecars(ctx, 1)
	if err != nil {
		return "", err
	}
	b.Files = pods[0]
	apply, err := b.Applier(ctx)
	if err != nil {
		return "", err
	}
	for half := range 2 { // all of them exceed one transaction
		files := map[string]string{}
		for i := range 5000 {
			files[fmt.Sprint("file-", 5000*half+i)] = strings.Repeat("x", 1024)
		}
		if err := apply(files); err != nil {
			return "", err
		}
	}
	if err := b.AwaitFile(ctx, "files/file-9999", "x"); err != nil {
		return "", err
	}
	time.Sleep(5 * time.Second) // the sidecar still tidies up after so large a change

	write, err := b.keyWriter(ctx, "file-0")
	if err != nil {
		return "", err
	}
	synced := &delivery{pods: pods, file: "files/file-0", write: write, interval: time.Second, poll: time.Millisecond}
	if err := synced.measure(ctx); err != nil {
		return "", err
	}

	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.Files.Sidecar))
	if err != nil {
		return "", err
	}
	var peakKiB int
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(peak, &peakKiB); err != nil {
		return "", fmt.Errorf("read the sidecar's peak memory: %w", err)
	}

	figures := fmt.Sprintf("%s %d peak-MiB", synced.figures(), peakKiB>>10)
	b.results = append(b.results, "BenchmarkLog/files=many/system=ours 1 "+figures)
	return figures, nil
}

func (b *filesBenchmark) record(context.Context) (string, error) {
	return "the results are in " + *filesResults, os.WriteFile(*filesResults, []byte(strings.Join(b.results, "\n")+"\n"), 0o600)
}

func (s *suite) scaleSidecars(ctx context.Context, count int) ([]scenario.SidecarPod, error) {
	if err := s.Kubectl(ctx, "scale", "deployment/traefik", "-n", s.Namespace, fmt.Sprint("--replicas=", count)); err != nil {
		return nil, err
	}
	return s.SidecarPods(ctx, count)
}

func (s *suite) configMapWriter(name string) func(ctx context.Context, value string) error {
	return func(ctx context.Context, value string) error {
		return s.Kube.Update(ctx, &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: name}, Data: map[string]string{"value": value},
		})
	}
}

// keyWriter returns a function that writes the key of a file. Like the updates of a ConfigMap, it uses an open connection.
func (s *suite) keyWriter(ctx context.Context, name string) (func(ctx context.Context, value string) error, error) {
	connection, err := s.Login(ctx)
	if err != nil {
		return nil, err
	}
	producer, err := kgo.NewClient(append(connection, kgo.DefaultProduceTopic(scenario.Topic), kgo.ProducerLinger(0))...)
	if err != nil {
		return nil, err
	}
	s.t.Cleanup(producer.Close)

	write := func(ctx context.Context, value string) error {
		return producer.ProduceSync(ctx, kgo.KeyStringRecord("routes/"+name, value)).FirstErr()
	}
	return write, write(ctx, "0")
}

// delivery measures how long changes take to reach one file of several Pods. The changes are the numbers from 1 on.
// A Pod has a change once its file holds that number or a later one, because a slow Pod skips values.
type delivery struct {
	pods     []scenario.SidecarPod
	file     string
	write    func(ctx context.Context, value string) error
	interval time.Duration // between two changes
	poll     time.Duration // between two reads of a file, while its Pod lacks a change

	begun   []time.Time   // of each write
	arrived [][]time.Time // for each Pod, of each change
}

// measure keeps writing on schedule, also while Pods still lack earlier changes.
func (d *delivery) measure(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(*filesChanges)*d.interval+3*time.Minute)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)

	d.arrived = make([][]time.Time, len(d.pods))
	due := make([]chan int, len(d.pods))
	for i := range d.pods {
		due[i] = make(chan int, *filesChanges) // so that the writer never waits for a Pod
		group.Go(func() error { return d.follow(ctx, i, due[i]) })
	}

	var err error
	start := time.Now()
	for change := 1; change <= *filesChanges && err == nil; change++ {
		time.Sleep(time.Until(start.Add(time.Duration(change) * d.interval)))
		for _, each := range due {
			each <- change
		}
		d.begun = append(d.begun, time.Now())
		err = d.write(ctx, strconv.Itoa(change))
	}
	for _, each := range due {
		close(each)
	}
	if err != nil {
		cancel()
	}
	return errors.Join(err, group.Wait())
}

// follow records when one Pod gets each change.
func (d *delivery) follow(ctx context.Context, pod int, due <-chan int) error {
	for change := range due {
		for {
			content, err := os.ReadFile(filepath.Join(d.pods[pod].Root, d.file))
			if has, _ := strconv.Atoi(string(content)); has >= change {
				break
			}
			if ctx.Err() != nil {
				return errors.Join(fmt.Errorf("/%s of %s has %.100q instead of %d", d.file, d.pods[pod].Name, content, change), err)
			}
			time.Sleep(d.poll)
		}
		d.arrived[pod] = append(d.arrived[pod], time.Now())
	}
	return nil
}

// figures returns pairs of a value and a unit: the median and the maximum of the time until the last Pod has a change,
// and of the time from the first Pod to the last.
func (d *delivery) figures() string {
	var untilAll, spread []float64
	for change, begun := range d.begun {
		var delays []float64
		for _, arrived := range d.arrived {
			delays = append(delays, arrived[change].Sub(begun).Seconds()*1000)
		}
		untilAll = append(untilAll, slices.Max(delays))
		spread = append(spread, slices.Max(delays)-slices.Min(delays))
	}

	slices.Sort(untilAll)
	slices.Sort(spread)
	middle := len(untilAll) / 2
	return fmt.Sprintf("%d pods %d changes %.1f median-ms %.1f max-ms %.1f spread-median-ms %.1f spread-max-ms",
		len(d.pods), len(untilAll), untilAll[middle], slices.Max(untilAll), spread[middle], slices.Max(spread))
}
