package apiserver_test

import (
	"os"
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/kraft-operator/kraft-operator/internal/testing/apiserver"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

func TestAFailureShowsTheProgramsOwnError(t *testing.T) {
	if os.Getenv("KUBEBUILDER_ASSETS") == "" {
		need.Missing(t, "KUBEBUILDER_ASSETS is not set: it names the directory with kube-apiserver and etcd (`make test` sets it)")
	}
	t.Setenv("KUBEBUILDER_ATTACH_CONTROL_PLANE_OUTPUT", "")
	t.Setenv("TMPDIR", t.TempDir()) // envtest leaves the directory of a program that has failed to start
	for want, misconfigure := range map[string]func(*envtest.ControlPlane){
		"unknown flag: --no-such-flag": func(p *envtest.ControlPlane) { p.GetAPIServer().Configure().Enable("no-such-flag") },
		"no-such-state":                func(p *envtest.ControlPlane) { p.Etcd.Configure().Set("initial-cluster-state", "no-such-state") },
	} {
		server := &envtest.Environment{UseExistingCluster: new(false), ControlPlane: envtest.ControlPlane{Etcd: &envtest.Etcd{}}}
		misconfigure(&server.ControlPlane)
		if _, err := apiserver.Start(server); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
		_ = server.Stop()
	}
}
