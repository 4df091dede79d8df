// Package scale measures one operator with hundreds of quorums: `make bench-operator`. The operator,
// the API server and etcd are real processes, and the benchmark simulates the kubelet and the members.
// It needs Linux, and is not a public API.
package scale
