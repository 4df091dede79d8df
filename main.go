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
	"k8s.io/client-go/discovery"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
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
	if o.workers < 1 {
		return fmt.Errorf("--max-concurrent-reconciles is %d; it must be at least 1", o.workers)
	}
	if o.dnsCacheTTL < 0 {
		return fmt.Errorf("--dns-cache-ttl is %s; it must be 0 or more", o.dnsCacheTTL)
	}
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: &o.logLevel})))
	goruntime.MemProfileRate = 0 // no endpoint serves the profile, and it takes 2 MB
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(40) // the heap is mostly cache, and Go's default would double it
	}
	ctx := ctrl.SetupSignalHandler()
	config := controllers.DecodeEachObject(ctrl.GetConfigOrDie())
	// With outdated CRDs, the API server warns at every status write.
	config.WarningHandlerWithContext = log.NewKubeAPIWarningLogger(log.KubeAPIWarningLoggerOptions{Deduplicate: true})
	mgr, err := ctrl.NewManager(controllers.WithoutEvictionRetries(config), o.manager())
	if err != nil {
		return fmt.Errorf("create the manager: %w", err)
	}
	if o.quorumImage == "" {
		if o.quorumImage, err = ownImage(ctx, mgr.GetAPIReader(), o.pod); err != nil {
			return fmt.Errorf("--quorum-image is not set, and the operator's own image is unknown: %w", err)
		}
	}
	r := &controllers.MetadataQuorumReconciler{
		Client:       mgr.GetClient(),
		APIReader:    mgr.GetAPIReader(),
		Recorder:     mgr.GetEventRecorder("kraft-operator"),
		Admin:        controllers.NewAdmin(nil),
		DefaultImage: o.quorumImage,
		PullSecrets:  o.pullSecrets(),
		Workers:      o.workers,
		DNSCacheTTL:  o.dnsCacheTTL,
	}
	if err := r.SetupWithManager(mgr); err != nil {
		return fmt.Errorf("set up the MetadataQuorum controller: %w", err)
	}
	if err := addCRDCheck(mgr, r); err != nil {
		return fmt.Errorf("set up the check of the CRDs: %w", err)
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

func addCRDCheck(mgr ctrl.Manager, r *controllers.MetadataQuorumReconciler) error {
	api, err := discovery.NewDiscoveryClientForConfigAndClient(mgr.GetConfig(), mgr.GetHTTPClient())
	if err != nil {
		return err
	}
	return mgr.Add(manager.RunnableFunc(func(ctx context.Context) error {
		r.MonitorCRDs(ctx, api.RESTClient())
		return nil
	}))
}

// ownImage returns the image of the operator's own Pod. One image contains both programs, so users need to set it only
// once, in the Deployment.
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
	workers         int
	dnsCacheTTL     time.Duration
	leaderElect     bool
	metricsAddress  string
	probeAddress    string
	watchNamespaces string
	logLevel        slog.Level
	printVersion    bool
}

func (o *options) bind(fs *flag.FlagSet) {
	fs.StringVar(&o.quorumImage, "quorum-image", os.Getenv("QUORUM_IMAGE"),
		"Image for quorums without spec.image; pinned when a quorum is created. Empty means the operator's own image.")
	fs.StringVar(&o.pullSecretNames, "image-pull-secrets", os.Getenv("IMAGE_PULL_SECRETS"),
		"Comma-separated image pull Secrets for the members' Pods. Each namespace with a quorum needs its own copy of them.")
	o.pod = client.ObjectKey{Namespace: os.Getenv("POD_NAMESPACE"), Name: os.Getenv("POD_NAME")}
	fs.BoolVar(&o.leaderElect, "leader-elect", false,
		"Enable leader election, so that only one replica of the operator is active.")
	fs.IntVar(&o.workers, "max-concurrent-reconciles", controllers.DefaultWorkers,
		"Number of quorums that are reconciled concurrently, and that are polled concurrently.")
	fs.DurationVar(&o.dnsCacheTTL, "dns-cache-ttl", controllers.DefaultDNSCacheTTL,
		"How long clients may resolve a replaced Pod's name to its old address. Drains and an update's handoff wait that long; 0 turns the waits off.")
	fs.StringVar(&o.metricsAddress, "metrics-bind-address", ":8080",
		"Address of the metrics endpoint; 0 turns it off.")
	fs.StringVar(&o.probeAddress, "health-probe-bind-address", ":8081",
		"Address of /healthz and /readyz.")
	fs.StringVar(&o.watchNamespaces, "watch-namespaces", os.Getenv("WATCH_NAMESPACES"),
		"Comma-separated namespaces to watch; empty means all.")
	fs.BoolVar(&o.printVersion, "version", false, "Print the version and exit.")
	fs.TextVar(&o.logLevel, "log-level", slog.LevelInfo,
		"Log level: INFO logs changes, DEBUG every action.")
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
		// Release the lease on a clean shutdown, so that the next operator
		// need not wait for it to expire. This is safe because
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

// list splits a comma-separated list, ignoring spaces and empty items.
func list(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
