package embedded

import (
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

// installCRDs installs the CRDs of the options. The API server calls the test's webhook server for
// each CRD that declares a conversion webhook, or whose types in the scheme are convertible. By
// default, envtest would remove a declared webhook unless the scheme has those types.
func (c *Cluster) installCRDs(o Options, scheme *runtime.Scheme) error {
	files := envtest.CRDInstallOptions{Paths: o.CRDDirectoryPaths, ErrorIfPathMissing: true}
	if err := envtest.ReadCRDFiles(&files); err != nil {
		return err
	}

	byScheme := envtest.CRDInstallOptions{Scheme: scheme, WebhookOptions: c.WebhookInstallOptions}
	declared := byScheme
	declared.WebhookOptions.IgnoreSchemeConvertible = true
	for _, given := range slices.Concat(o.CRDs, files.CRDs) {
		definition := given.DeepCopy()
		if conversion := definition.Spec.Conversion; conversion != nil && conversion.Webhook != nil {
			declared.CRDs = append(declared.CRDs, definition)
			continue
		}
		definition.Spec.Conversion = nil // envtest panics on the strategy None with convertible types
		byScheme.CRDs = append(byScheme.CRDs, definition)
	}

	for _, options := range []envtest.CRDInstallOptions{byScheme, declared} {
		if len(options.CRDs) == 0 {
			continue
		}
		if _, err := envtest.InstallCRDs(c.Config, options); err != nil {
			return err
		}
	}
	return nil
}
