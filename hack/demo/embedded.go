package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/go-logr/logr"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
	"github.com/kraft-operator/kraft-operator/internal/testing/embedded"
	"github.com/kraft-operator/kraft-operator/quorum/cli"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// embeddedStory is the story of `make demo` on simulated Pods.
var embeddedStory = []step{
	{"create a namespace", (*demo).prepareEmbedded},
	{"apply config/samples: the quorum forms", (*demo).formWithReaders},
	{"see it in kubectl get mq", (*demo).look},
	{"scale: only observers come and go", (*demo).scale},
	{"start quorum sync, which keeps keys as files", (*demo).startSync},
	{"change a file", (*demo).changeFile},
	{"roll: a new image, while files follow", (*demo).rollWithFiles},
	{"evict two voters at once", (*demo).evict},
	{"delete the leader's pod by hand", (*demo).deleteLeader},
	{"kill the leader", (*demo).kill},
	{"read everything back", (*demo).ReadBack},
	{"check the readers", (*demo).checkReaders},
}

const (
	embeddedPrologue = `
The Pods of this demo are SIMULATED. The API server, kubectl, the operator and the members are real, and so are the
members' TLS connections and files. But no container runs and no image is pulled: the members run in this process.

`
	embeddedEpilogue = `
The Pods were simulated, and the cluster has been removed. To change a file yourself, start
"go run ./quorum dev", and paste its export lines and these commands into a second terminal:

  go run ./quorum put shop/banner.txt 'Everything is half price'
  go run ./quorum sync shop/ dist/shop --once    # without --once, it keeps the files current
  cat dist/shop/banner.txt

Next:

  docs/recipes.md        goes from git push to a file in a Pod
  docs/tutorial.md       leads you through the same steps on a cluster with real Pods
  docs/go.md             shows how your own Go tests can use this simulated cluster
`
)

// embeddedCluster is the cluster of --embedded.
type embeddedCluster struct {
	*embedded.Cluster
	dir      string // holds the volumes, the logs and the kubeconfig
	stopSync func()
}

// runEmbedded tells the story on a cluster that exists only while it runs. After a failure, it keeps the logs.
func runEmbedded(ctx context.Context, o scenario.Options) error {
	signal.Ignore(syscall.SIGPIPE) // if the output is closed early, the API server must still be stopped
	dir, err := os.MkdirTemp("", "kraft-demo-")
	if err != nil {
		return err
	}
	fmt.Fprint(o.Out, embeddedPrologue)
	err = tellEmbedded(ctx, o, dir)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w\nThe logs of the operator and the members are in %s", err, filepath.Join(dir, "logs"))
	}
	if err == nil {
		fmt.Fprint(o.Out, embeddedEpilogue)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func tellEmbedded(ctx context.Context, o scenario.Options, dir string) (err error) {
	if err := os.Mkdir(filepath.Join(dir, "logs"), 0o700); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(dir, "logs", "operator.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	logger := logr.FromSlogHandler(slog.NewTextHandler(log, nil))
	ctrl.SetLogger(logger)
	klog.SetLogger(logger)

	fmt.Fprintln(o.Out, "Starting etcd, the API server and the operator")
	cluster, err := embedded.Start(ctx, embedded.Options{Dir: dir})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	simulated := &embeddedCluster{Cluster: cluster, dir: dir, stopSync: func() {}}
	o.Kubeconfig, o.Simulated = filepath.Join(dir, "kubeconfig"), simulated.dial
	if err := errors.Join(
		scenario.WriteFile(dir, "kubeconfig", string(cluster.KubeConfig)),
		os.Setenv("KUBECACHEDIR", filepath.Join(dir, "kubectl")),
	); err != nil {
		return err
	}
	d, err := newDemo(o)
	if err != nil {
		return err
	}
	defer d.close()
	d.simulated = simulated
	defer func() { d.simulated.stopSync() }()
	if err := d.perform(ctx, embeddedStory); err != nil {
		return err
	}
	return d.Summary("demo")
}

func (c *embeddedCluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return embedded.Dial(ctx, c.Node, network, address)
}

func (d *demo) prepareEmbedded(ctx context.Context) (string, error) {
	return "namespace " + d.Namespace + " enforces Pod Security restricted", d.CreateNamespace(ctx)
}

// startSync runs the sidecar's command in this process, because simulated Pods have no sidecars.
func (d *demo) startSync(ctx context.Context) (string, error) {
	var secret corev1.Secret
	if err := d.Kube.Get(ctx, client.ObjectKey{Namespace: d.Namespace, Name: d.Name + "-user-app"}, &secret); err != nil {
		return "", err
	}
	dir := d.simulated.dir
	if err := scenario.WriteFile(dir, "client.properties", string(secret.Data["client.properties"])); err != nil {
		return "", err
	}
	log, err := os.Create(filepath.Join(dir, "logs", "sync.log"))
	if err != nil {
		return "", err
	}
	d.Files.Root = dir
	env := cli.Env{
		Args:  []string{"sync", "routes/", filepath.Join(dir, "files"), "--command-config=" + filepath.Join(dir, "client.properties")},
		Stdin: strings.NewReader(""), Stdout: log, Stderr: log,
		FS: vfs.OS, Dial: d.simulated.dial, LookupEnv: func(string) (string, bool) { return "", false },
	}
	d.Printf("   $ quorum %s &", scenario.Quote(env.Args))
	running, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() {
		defer log.Close()
		cli.Run(running, env)
	})
	d.simulated.stopSync = func() {
		cancel()
		group.Wait()
	}

	apply, err := d.Applier(ctx)
	if err != nil {
		return "", err
	}
	if err := apply(map[string]string{"routes.yaml": "shop.example.com"}); err != nil {
		return "", err
	}
	return "quorum apply wrote the key routes/routes.yaml, and quorum sync wrote its file", d.AwaitFile(ctx, routesFile, "shop.example.com")
}
