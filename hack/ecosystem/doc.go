// Package ecosystem runs the manual's own manifests on hack/localkube, beside the programs that the manual recommends: Argo CD, Flux,
// Traefik, kube-router, metrics-server, Prometheus and cert-manager. `make ecosystem` builds them and starts the cluster.
//
// The operator, the members, Traefik and a stand-in for git-sync run in Pods. The other programs and
// the tests are processes in the cluster's network.
package ecosystem
