// Package memnet is a TCP-like network in memory, for tests that run in a testing/synctest bubble. A
// goroutine that blocks on one of its connections lets the bubble's clock advance; one that blocks on
// a real socket does not.
//
// Listen and Dial have the signatures of net.ListenConfig.Listen and net.Dialer.DialContext.
// Connections have a delay, a bounded send buffer, and deadlines. A test can add host names, redirect
// addresses, partition hosts, limit their sending rates, give their work a cost in CPU time, and count
// their dials and bytes. Only after SetQueue do connections start slowly, or lose packets.
//
// A goroutine that waits for a sync.Mutex stops the bubble's clock. If the mutex's holder waits for
// the network, the test hangs, and its stack dump shows a blocked goroutine that is not marked
// "durable". The Kafka client franz-go holds mutexes while it gets a producer id and while it joins a
// group. So call its ProducerID before producing, and commit offsets with raw kmsg requests.
// Alternatively, the build tag synctests makes franz-go's mutexes safe in a bubble.
//
// Others may not rely on this package: it may change with any release.
package memnet
