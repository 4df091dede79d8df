// Package v1alpha1 is version v1alpha1 of the API group kraft-operator.io.
//
// Optional fields are pointers. The schema has defaults only for values that will never change. Resolve fills in the
// other defaults in memory, and the status shows them. The operator never writes a spec.
//
// Others may rely on this package: later releases stay compatible with what it exports.
//
// +kubebuilder:object:generate=true
// +groupName=kraft-operator.io
package v1alpha1

//go:generate go run sigs.k8s.io/controller-tools/cmd/controller-gen object paths=.
//go:generate go run sigs.k8s.io/controller-tools/cmd/controller-gen crd:maxDescLen=2000 paths=. output:crd:dir=../../config/crd/bases
//go:generate go run sigs.k8s.io/controller-tools/cmd/controller-gen rbac:roleName=manager paths=../../controllers output:rbac:dir=../../config/rbac
//go:generate go run ../../hack/reference ../../docs/reference.md ../../config/crd/bases/kraft-operator.io_metadataquorums.yaml ../../config/crd/bases/kraft-operator.io_quorumrecoveries.yaml
