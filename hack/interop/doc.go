// Package interop tests the quorum binary against third-party programs: Apache Kafka's tools and its
// raft test server, kcat, and Consul's clients. Its tests have the build tag interop; `make interop`
// installs what they need and runs them. They start real processes on loopback.
package interop
