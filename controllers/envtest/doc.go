// Package envtest holds the operator's Ginkgo suite, which runs it against a real API server and real members.
// Run it with make test-envtest. To test your own program against a quorum, use package quorumtest.
//
// Do not rely on this package: it may change with any release.
package envtest
