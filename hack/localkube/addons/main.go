// Command addons runs the add-ons that the local cluster needs: a DNS server for Services, and a
// provisioner that creates a directory for each PVC. It uses only libraries that the operator already
// links, so it builds in seconds. CoreDNS and a real provisioner would add 900 packages.
package main

import (
	"flag"
	"fmt"
	"log/slog"
	"os"

	"github.com/go-logr/logr"

	ctrl "sigs.k8s.io/controller-runtime"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

// uncachedAddress is a second DNS server that never caches, so that a test can compare clients with and without a cache.
const uncachedAddress = "127.0.0.1:53"

func main() {
	address := flag.String("dns", "10.244.0.1:53", "`ADDRESS` of the DNS server")
	cacheFile := flag.String("dns-cache", "", "the DNS server caches its answers while this `FILE` exists")
	folder := flag.String("volumes", "", "the `DIRECTORY` that gets a subdirectory for each volume")
	flag.Parse()
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil)))
	if err := run(*address, *cacheFile, *folder); err != nil {
		fmt.Fprintln(os.Stderr, "addons:", err)
		os.Exit(1)
	}
}

func run(address, cacheFile, folder string) error {
	mgr, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{Metrics: metricsserver.Options{BindAddress: "0"}})
	if err != nil {
		return err
	}
	current := services{mgr.GetClient()}
	if err := mgr.Add(&dnsServer{address: address, names: newCache(current, cacheFile)}); err != nil {
		return err
	}
	if err := mgr.Add(&dnsServer{address: uncachedAddress, names: current}); err != nil {
		return err
	}
	if err := addVolumes(mgr, folder); err != nil {
		return err
	}
	return mgr.Start(ctrl.SetupSignalHandler())
}
