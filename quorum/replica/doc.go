// Package replica is one member of the quorum without goroutines and without a network. It combines
// the raft core, the data directory, and the state of producers and consumer groups.
//
// # Contract of the driver
//
// One goroutine, the driver, owns a Replica. For every event it calls Step and carries out the Output:
// it delivers the responses, sends the requests, and runs the flush and the jobs. Step has already
// made durable whatever must be durable before a message is sent. The driver calls Step with Tick when
// Deadline has passed.
//
// Step does not wait for slow disk work. The driver runs Flush.Run and Job.Run on other goroutines
// (or, in a simulation, later) and reports the results as Flushed and Done. At most one flush is
// outstanding.
//
// This package also decides what clients see. Reads return only committed records and wait until
// enough are available. The high watermark that clients see never decreases. A duplicate append gets
// the same response as the original. lag.go decides which snapshot a read uses, and stop.go how
// long a stopping member serves its clients.
//
// A Replica is deterministic given the same directory, random source, events and times. The simulation
// drives it with its own disk, clock and network.
//
// Do not rely on this package: it may change with any release.
package replica
