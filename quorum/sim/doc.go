// Package sim runs whole quorums in one goroutine: real replicas on crashable disks, with a simulated network, clock and
// clients. One seed determines every event and its time, so a failure can be reproduced from its seed.
//
// # A run
//
// A run starts with a fault phase. Processes are killed, machines lose power and unsynced data, disks are lost, rolled back
// or cloned, links are cut, clocks drift, fsyncs are slow, leaders hand off or stop, and voters are added and removed.
// Meanwhile clients append, retry and read. Then the faults end for a random majority, and the quorum must recover: a new
// append commits within ten seconds, the logs converge, and the epoch stops growing.
//
// After every event the oracle (oracle.go) checks the invariants that README.md lists. It does not trust the
// replica where it can observe the facts itself: it derives logs, voter sets and durability from file system calls
// (disk.go), votes from the bytes of quorum-state, and acknowledgements from the messages. At the end, the clients'
// histories must be linearizable (history.go).
//
// # Assumptions
//
// About package replica: it is deterministic for a given directory, random source and sequence of events. Step makes
// durable whatever must be before a message is sent. Output.Flush and Output.Jobs may run, and be reported, at any later
// time. Answer.ID identifies the event that it answers.
//
// About package transport: a connection delivers requests and responses in order, and a request has at most one outcome. A
// connection is closed when a request times out. A closed connection is redialed once, which distinguishes a dead process
// from a network failure.
//
// # Reading order
//
// plan.go (what a seed decides), world.go (time and phases), member.go (a machine), process.go (the process on it),
// network.go, protocol.go (encoded messages), disk.go, shadow.go, snapshot.go, voters.go, admin.go, chaos.go, heal.go,
// focus.go, stop.go, fencing.go, client.go, consumer.go, oracle.go, oracle_messages.go, successor.go, history.go
// and trace.go.
//
// The tests: sim_test.go and runner_test.go run seeds; planted_test.go checks that the oracle finds deliberate bugs;
// scenario_test.go has single scripted scenarios; failover_test.go, handoff_test.go and observers_test.go check timing.
// A plain go test runs few seeds of each. make sim runs many, and make sim-bugs runs the planted bugs.
//
// Do not rely on this package: it may change with any release.
package sim
