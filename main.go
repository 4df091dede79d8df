// Command manager is the operator: it turns MetadataQuorum resources into pods
// that run the quorum binary and keeps them that way.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	goruntime "runtime"
	"runtime/debug"
	"strings"
	"time"
	"unicode"

	"github.com/go-logr/logr"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/quorum/version"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "manager:", err)
		os.Exit(1)
	}
}

func run() error {
	var o options
	o.bind(flag.CommandLine)
	flag.Parse()
	if o.printVersion {
		_, err := fmt.Fprintln(os.Stdout, "kraft-operator", version.Number)
		return err
	}
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: &o.logLevel})))
	goruntime.MemProfileRate = 0 // nothing serves the profile, and it takes 2 MB
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(20) // the heap is mostly the cache, which Go's default would hold room for twice
	}
	ctx := ctrl.SetupSignalHandler()
	mgr, err := ctrl.NewManager(ctrl.GetConfigOrDie(), o.manager())
	if err != nil {
		return fmt.Errorf("make the manager: %w", err)
	}
	if o.quorumImage == "" {
		if o.quorumImage, err = ownImage(ctx, mgr.GetAPIReader(), o.pod); err != nil {
			return fmt.Errorf("--quorum-image is not set, and the operator's own image is not known: %w", err)
		}
	}
	r := &controllers.MetadataQuorumReconciler{
		Client:       mgr.GetClient(),
		APIReader:    mgr.GetAPIReader(),
		Recorder:     mgr.GetEventRecorder("kraft-operator"),
		Admin:        controllers.NewAdmin(nil),
		DefaultImage: o.quorumImage,
		PullSecrets:  o.pullSecrets(),
	}
	if err := r.SetupWithManager(mgr); err != nil {
		return fmt.Errorf("set up the MetadataQuorum controller: %w", err)
	}
	if err := errors.Join(
		mgr.AddHealthzCheck("ping", healthz.Ping),
		mgr.AddReadyzCheck("ping", healthz.Ping),
	); err != nil {
		return fmt.Errorf("set up the probes: %w", err)
	}
	ctrl.Log.Info("Started", "version", version.Number, "quorumImage", o.quorumImage)
	return mgr.Start(ctx)
}

// ownImage is what the operator's own Pod runs: one image holds both programs. Asking for it spares whoever sets the
// image of the Deployment from setting it a second time.
func ownImage(ctx context.Context, api client.Reader, name client.ObjectKey) (string, error) {
	if name.Name == "" || name.Namespace == "" {
		return "", errors.New("POD_NAME and POD_NAMESPACE don't name its Pod")
	}
	pod := &corev1.Pod{}
	if err := api.Get(ctx, name, pod); err != nil {
		return "", fmt.Errorf("get Pod %s: %w", name, err)
	}
	for _, c := range pod.Spec.Containers {
		if c.Name == "manager" {
			return c.Image, nil
		}
	}
	return "", fmt.Errorf("Pod %s has no container named manager", name)
}

type options struct {
	quorumImage     string
	pullSecretNames string
	pod             client.ObjectKey // the operator's own
	leaderElect     bool
	metricsAddress  string
	probeAddress    string
	watchNamespaces string
	logLevel        slog.Level
	printVersion    bool
}

func (o *options) bind(fs *flag.FlagSet) {
	fs.StringVar(&o.quorumImage, "quorum-image", os.Getenv("QUORUM_IMAGE"),
		"Image of members whose resource names none; pinned when a quorum is created. Empty means the operator's own image.")
	fs.StringVar(&o.pullSecretNames, "image-pull-secrets", os.Getenv("IMAGE_PULL_SECRETS"),
		"Secrets, separated by commas, with which members' images are pulled. Each namespace with a quorum needs its own copy of them.")
	o.pod = client.ObjectKey{Namespace: os.Getenv("POD_NAMESPACE"), Name: os.Getenv("POD_NAME")}
	fs.BoolVar(&o.leaderElect, "leader-elect", false,
		"Work only while holding the lease, so that one of several replicas is active.")
	fs.StringVar(&o.metricsAddress, "metrics-bind-address", ":8080",
		"Address of the metrics endpoint; 0 turns it off.")
	fs.StringVar(&o.probeAddress, "health-probe-bind-address", ":8081",
		"Address of /healthz and /readyz.")
	fs.StringVar(&o.watchNamespaces, "watch-namespaces", os.Getenv("WATCH_NAMESPACES"),
		"Namespaces to work in, separated by commas; empty means all.")
	fs.BoolVar(&o.printVersion, "version", false, "Print the version and exit.")
	fs.TextVar(&o.logLevel, "log-level", slog.LevelInfo,
		"What is logged: INFO tells what changed, DEBUG each step.")
}

func (o *options) manager() ctrl.Options {
	scheme := runtime.NewScheme()
	utilruntime.Must(clientgoscheme.AddToScheme(scheme))
	utilruntime.Must(v1alpha1.AddToScheme(scheme))
	return ctrl.Options{
		Scheme:                 scheme,
		Cache:                  controllers.CacheOptions(o.namespaces()),
		Client:                 client.Options{Cache: &client.CacheOptions{Unstructured: false}},
		Metrics:                metricsserver.Options{BindAddress: o.metricsAddress},
		HealthProbeBindAddress: o.probeAddress,
		LeaderElection:         o.leaderElect,
		LeaderElectionID:       "manager." + v1alpha1.GroupVersion.Group,
		// The lease is given back on a clean stop, so that an upgrade of the
		// operator itself leaves no half minute without one. Safe because
		// nothing runs after Start returns.
		LeaderElectionReleaseOnCancel: true,
		GracefulShutdownTimeout:       new(20 * time.Second),
	}
}

func (o *options) namespaces() map[string]cache.Config {
	var namespaces map[string]cache.Config
	for _, name := range list(o.watchNamespaces) {
		if namespaces == nil {
			namespaces = map[string]cache.Config{}
		}
		namespaces[name] = cache.Config{}
	}
	return namespaces
}

func (o *options) pullSecrets() []corev1.LocalObjectReference {
	var secrets []corev1.LocalObjectReference
	for _, name := range list(o.pullSecretNames) {
		secrets = append(secrets, corev1.LocalObjectReference{Name: name})
	}
	return secrets
}

// list reads words that are separated by commas, and takes a comma too many for what it is.
func list(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
