// Bench measures the quorum beside hashicorp/raft, etcd and the least work that is possible: three processes each, on
// loopback, with fsync. It runs on Linux. README.md says how each system is set up and what each figure means.
//
// Read scenarios.go for what is measured, and measure.go and load.go for how. cluster.go starts the processes of a system:
// floor.go, hashicorp.go, etcd.go or quorum.go. report.go writes the results.
package main
