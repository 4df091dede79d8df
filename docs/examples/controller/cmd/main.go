// Command main runs the controller of shops.
package main

import (
	"errors"
	"log"
	"log/slog"

	shopv1 "example.com/shop/api/v1"
	"example.com/shop/internal/controller"
	"github.com/go-logr/logr"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func main() {
	ctrl.SetLogger(logr.FromSlogHandler(slog.Default().Handler()))
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), shopv1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		return err
	}
	mgr, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{Scheme: scheme})
	if err != nil {
		return err
	}
	shops := &controller.ShopReconciler{Client: mgr.GetClient(), Keys: controller.QuorumKeys{Secrets: mgr.GetAPIReader()}}
	if err := shops.SetupWithManager(mgr); err != nil {
		return err
	}
	return mgr.Start(ctrl.SetupSignalHandler())
}
