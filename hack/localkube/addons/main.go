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

func main() {
	address := flag.String("dns", ":53", "`ADDRESS` of the DNS server")
	folder := flag.String("volumes", "", "the `DIRECTORY` that gets a subdirectory for each volume")
	flag.Parse()
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil)))
	if err := run(*address, *folder); err != nil {
		fmt.Fprintln(os.Stderr, "addons:", err)
		os.Exit(1)
	}
}

func run(address, folder string) error {
	mgr, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{Metrics: metricsserver.Options{BindAddress: "0"}})
	if err != nil {
		return err
	}
	if err := mgr.Add(&dnsServer{address: address, services: services{mgr.GetClient()}}); err != nil {
		return err
	}
	if err := addVolumes(mgr, folder); err != nil {
		return err
	}
	return mgr.Start(ctrl.SetupSignalHandler())
}
