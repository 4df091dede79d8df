// Package resources builds the Kubernetes objects of one quorum. It is pure: it takes the custom resource and the
// planner's decisions, and returns the same objects for the same input.
//
// Suggested reading order:
//
//   - names.go: labels, ports and host names
//   - identity.go, claim.go: the identity ConfigMap and the PVCs
//   - shared.go: Services, PDBs and the ServiceAccount
//   - address.go, external.go: the Services of single members
//   - config.go, template.go, revision.go: the configuration and Pod templates, which are rendered once and stored
//   - pod.go: member Pods and one-shot Pods, built from a stored revision
//
// Do not rely on this package: it may change with any release.
package resources
