package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// unit is a kind of figure, by its name for benchstat.
type unit string

var (
	rate           = unit("values/s")
	p50            = unit("p50-ms")
	p99            = unit("p99-ms")
	p999           = unit("p99.9-ms")
	written        = unit("written/byte")
	dirtied        = unit("dirtied/byte")
	cpu            = unit("cpu-us/value")
	leaderCPU      = unit("leader-us/value")
	clientCPU      = unit("client-us/value")
	switches       = unit("switches/value")
	calls          = unit("rw-calls/value")
	memory         = unit("leader-MiB")
	observerCPU    = unit("observers-us/value")
	observerMemory = unit("observer-MiB")
	readerMemory   = unit("KiB/reader")
	readerCPU      = unit("observers-us/reader")
	deliveryP50    = unit("delivery-p50-ms")
	deliveryP99    = unit("delivery-p99-ms")
	deliveryAll    = unit("delivery-all-ms")
	staleP50       = unit("stale-p50-ms")
	staleP99       = unit("stale-p99-ms")
	readRate       = unit("read-MB/s")
	gap            = unit("gap-ms")
	quietGap       = unit("quiet-gap-ms")
)

// figures are what one turn has measured.
type figures map[unit]float64

// benchmarkLine is in the format of Go's benchmarks, for benchstat -col /system.
func benchmarkLine(scenarioName, entrantName string, f figures) string {
	line := fmt.Appendf(nil, "BenchmarkLog/%s/system=%s 1", scenarioName, entrantName)
	for _, u := range slices.Sorted(maps.Keys(f)) {
		line = fmt.Appendf(line, " %.6g %s", f[u], u)
	}
	return string(line)
}

// failureLine records a turn without figures. It leaves out the error's text, which may name paths of the machine.
func failureLine(scenarioName, entrantName string, err error) string {
	outcome := "failed"
	if errors.Is(err, errTooSlow) {
		outcome = errTooSlow.Error()
	}
	return fmt.Sprintf("--- FAIL: BenchmarkLog/%s/system=%s %s", scenarioName, entrantName, outcome)
}
