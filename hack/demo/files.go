package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/quorum/cli"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// fileBenchmark lists the steps of --files.
var fileBenchmark = []step{
	{"install the operator", (*demo).install},
	{"apply config/samples: the quorum forms", (*demo).formInHaste},
	{"start a sidecar that keeps keys as files", (*demo).startSidecar},
	{"from a write to the file, beside a ConfigMap", (*demo).compareWithConfigMap},
	{"one change among 10,000 files", (*demo).changeOneOfMany},
	{"read everything back", (*demo).readBack},
}

// recipeOverlay adapts the manual's recipe to the demo's quorum and namespace. The cluster cannot pull Traefik, so our image
// takes its place, under Traefik's user ID.
const recipeOverlay = `
namespace: %[3]s
resources: [../../../docs/examples/traefik/writer, ../../../docs/examples/traefik/app]
images: [{name: registry.example.com/kraft-operator, newName: %[1]s, newTag: %[2]s}, {name: traefik, newName: %[1]s, newTag: %[2]s}]
configMapGenerator: [{name: mounted, literals: [value=0], options: {disableNameSuffixHash: true}}]
patches:
- patch: |
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: apply-routes, namespace: platform}
    spec:
      template:
        spec:
          volumes: [{name: orders, secret: {secretName: orders-user-app}}]
          containers:
          - name: apply
            args: ["--wait=traefik-sync.%[3]s.svc:8081", --command-config=/etc/orders/client.properties]
- patch: |
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: traefik, namespace: edge}
    spec:
      template:
        spec:
          volumes: [{name: mounted, configMap: {name: mounted}}, {name: orders, secret: {secretName: orders-user-app}}]
          containers:
          - name: traefik
            command: [/quorum, watch, unused/]
            args: null
            env: [{name: QUORUM_COMMAND_CONFIG, value: /etc/orders/client.properties}]
            volumeMounts: [{name: orders, mountPath: /etc/orders}, {name: mounted, mountPath: /mounted}]
`

// sidecarPod is the Pod of the recipe.
type sidecarPod struct {
	sidecar int    // the process ID of quorum sync
	root    string // the file system of the main container, as this machine sees it
}

// startSidecar applies the recipe: a Deployment writes the routes as keys, and a sidecar turns them into files.
func (d *demo) startSidecar(ctx context.Context) (string, error) {
	const overlay = "dist/demo/files"
	tag := strings.LastIndex(d.newImage, ":")
	kustomization := fmt.Sprintf(recipeOverlay, d.newImage[:tag], d.newImage[tag+1:], d.namespace)
	if err := writeFile(overlay, "kustomization.yaml", kustomization); err != nil {
		return "", err
	}
	if err := d.kubectl(ctx, "apply", "-n", d.namespace, "-k", overlay); err != nil {
		return "", err
	}
	var pods corev1.PodList
	err := d.wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		err := d.kube.List(ctx, &pods, client.InNamespace(d.namespace), client.MatchingLabels{"app": "traefik"})
		if err != nil || len(pods.Items) != 1 || !podReady(&pods.Items[0]) {
			return "the Pod with the sidecar to be ready", err
		}
		return "", nil
	})
	if err != nil {
		return "", err
	}
	pod := pods.Items[0]
	application, err := processOf(pod.UID, "watch")
	if err != nil {
		return "", err
	}
	d.files.root = fmt.Sprintf("/proc/%d/root", application)
	if d.files.sidecar, err = processOf(pod.UID, "sync"); err != nil {
		return "", err
	}
	if err := d.awaitFile(ctx, "files/routes.yaml", "shop.example.com"); err != nil {
		return "", err
	}
	if err := d.suspendWriter(ctx); err != nil {
		return "", err
	}
	// The image has no cat, so compare the files with the keys to show that the main container can read them.
	out, err := d.kubectlOutput(ctx, "exec", "-n", d.namespace, pod.Name, "-c", "traefik", "--",
		"/quorum", "apply", "/files", "--prefix=routes/", "--dry-run")
	if err == nil && !strings.HasPrefix(out, "0 created, 0 updated, 0 deleted, 1 unchanged") {
		err = errors.New("the files differ from the keys")
	}
	return "apply --watch wrote routes.yaml and waited for the sidecar; another user's container reads it from the sidecar's emptyDir", err
}

// suspendWriter waits until the recipe's writer is ready, and then stops it, because it would undo the writes of later steps.
func (d *demo) suspendWriter(ctx context.Context) error {
	const writer = "deployment/apply-routes"
	if err := d.kubectl(ctx, "rollout", "status", "-n", d.namespace, writer, "--timeout=2m"); err != nil {
		return err
	}
	return d.kubectl(ctx, "delete", "-n", d.namespace, writer, "--cascade=foreground")
}

// rollWithFiles applies a new route every second during the rolling update, and waits for each in the sidecar's Pod.
func (d *demo) rollWithFiles(ctx context.Context) (string, error) {
	apply, err := d.applier(ctx)
	if err != nil {
		return "", err
	}
	rolled, ended := make(chan struct{}), make(chan error, 1)
	changes := 0
	go func() {
		for {
			host := fmt.Sprintf("shop-%d.example.com", changes)
			err := apply(map[string]string{"routes.yaml": host})
			if err == nil {
				err = d.awaitFile(ctx, "files/routes.yaml", host)
			}
			if err != nil {
				ended <- err
				return
			}
			changes++
			select {
			case <-rolled:
				ended <- nil
				return
			case <-time.After(time.Second):
			}
		}
	}()
	result, err := d.rollImage(ctx)
	close(rolled)
	err = errors.Join(err, <-ended)
	return fmt.Sprintf("%s; the sidecar's file followed %d runs of quorum apply", result, changes), err
}

// applier returns a function that runs quorum apply on a directory with these files, as a pipeline would.
func (d *demo) applier(ctx context.Context) (func(files map[string]string) error, error) {
	dial, err := d.dialer(ctx)
	if err != nil {
		return nil, err
	}
	var secret corev1.Secret
	if err := d.kube.Get(ctx, client.ObjectKey{Namespace: d.namespace, Name: d.name + "-user-app"}, &secret); err != nil {
		return nil, err
	}
	return func(files map[string]string) error {
		dir, err := os.MkdirTemp("", "kraft-demo-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		for name, text := range files {
			if err := writeFile(dir, name, text); err != nil {
				return err
			}
		}
		var stdout, stderr strings.Builder
		code := cli.Run(ctx, cli.Env{
			Args:  []string{"apply", dir, "--prefix=routes/", "--command-config=-", "--timeout=1m"},
			Stdin: bytes.NewReader(secret.Data["client.properties"]), Stdout: &stdout, Stderr: &stderr,
			FS: vfs.OS, Dial: dial, LookupEnv: func(string) (string, bool) { return "", false },
		})
		if code != 0 {
			return errors.New(strings.TrimSpace(stderr.String()))
		}
		return nil
	}, nil
}

func writeFile(dir, name, text string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)
}

// awaitFile waits until a file of the main container contains a text.
func (d *demo) awaitFile(ctx context.Context, name, text string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for ; ; time.Sleep(time.Millisecond) {
		content, err := os.ReadFile(filepath.Join(d.files.root, name))
		if bytes.Contains(content, []byte(text)) {
			return nil
		}
		if ctx.Err() != nil {
			return errors.Join(fmt.Errorf("/%s has %.100q instead of %q", name, content, text), err)
		}
	}
}

func (d *demo) compareWithConfigMap(ctx context.Context) (string, error) {
	synced, err := d.timeKey(ctx, "value")
	if err != nil {
		return "", err
	}
	// The kubelet syncs periodically, so start each write at another point of its period.
	mounted, err := d.timeChanges(ctx, "mounted/value", 5, 10*time.Second, func(value string) error {
		d.printf("     update the ConfigMap, and wait for the kubelet")
		return d.kube.Update(ctx, &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Namespace: d.namespace, Name: "mounted"}, Data: map[string]string{"value": value},
		})
	})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("quorum sync: %s; ConfigMap: %s; %d times the median", synced, mounted, mounted.median()/synced.median()), nil
}

func (d *demo) changeOneOfMany(ctx context.Context) (string, error) {
	apply, err := d.applier(ctx)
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
	if err := d.awaitFile(ctx, "files/file-9999", "x"); err != nil {
		return "", err
	}
	time.Sleep(5 * time.Second) // the sidecar still tidies up after so large a change
	synced, err := d.timeKey(ctx, "file-0")
	if err != nil {
		return "", err
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", d.files.sidecar))
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	peak, _, _ = strings.Cut(strings.TrimSpace(peak), "\n")
	return fmt.Sprintf("files of 1 KiB: %s; the sidecar's peak memory is %s", synced, peak), err
}

// timeKey measures writes to the key of a file. Like the updates of the ConfigMap, they use an open connection.
func (d *demo) timeKey(ctx context.Context, name string) (durations, error) {
	connection, err := d.login(ctx)
	if err != nil {
		return nil, err
	}
	producer, err := kgo.NewClient(append(connection, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))...)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	write := func(value string) error {
		return producer.ProduceSync(ctx, kgo.KeyStringRecord("routes/"+name, value)).FirstErr()
	}
	if err := write("connected"); err != nil {
		return nil, err
	}
	return d.timeChanges(ctx, "files/"+name, 51, 5*time.Millisecond, write)
}

// timeChanges measures the time from the start of each write until the file shows it. The n-th write follows n pauses.
func (d *demo) timeChanges(
	ctx context.Context, file string, count int, pause time.Duration, write func(string) error,
) (durations, error) {
	var all durations
	for n := range count {
		time.Sleep(time.Duration(n) * pause)
		value, begun := fmt.Sprintf("change %d.", n), time.Now()
		if err := write(value); err != nil {
			return nil, err
		}
		if err := d.awaitFile(ctx, file, value); err != nil {
			return nil, err
		}
		all = append(all, time.Since(begun))
	}
	slices.Sort(all)
	return all, nil
}

// durations are sorted.
type durations []time.Duration

func (d durations) median() time.Duration { return d[len(d)/2] }

func (d durations) String() string {
	const precision = 100 * time.Microsecond
	return fmt.Sprintf("median %s, at most %s (%d changes)", d.median().Round(precision), d[len(d)-1].Round(precision), len(d))
}
