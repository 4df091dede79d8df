// Bench compares the quorum with Apache Kafka, etcd, NATS, hashicorp/raft and the floor, a minimal
// replicated log. Each runs as three processes on loopback. It needs Linux. README.md says how each
// system is set up and what each figure means.
//
// Read scenarios.go for what is measured, and measure.go and load.go for how. turns.go orders the
// measurements, and cluster.go starts the processes of a system: floor.go, hashicorp.go, etcd.go,
// nats.go, kafka.go or quorum.go. tls.go has their certificates, and report.go writes the results.
// http.go compares `quorum serve` with the agent of consul.go, and the script serve measures that.
// The script release measures the published figures, and the program in figures formats them.
package main
