package main

import (
	"fmt"
	"strings"
)

// levelMark follows a peer's figure if it is level with ours. docs/benchmarks.md explains it.
const levelMark = "≈"

// highlights returns the summary of docs/benchmarks.md, and the machine of its rows. It leaves the
// ranges to the other tables.
func (r *results) highlights() string {
	var lines [][]string
	for _, h := range highlights {
		if text := r.medianWith(h.row, h.ours, ""); text != notMeasured {
			line := []string{r.label(h.row), h.ours.client, text + r.slowestCommand(h), r.kafkaCell(h), r.peerCell(h, etcd), r.peerCell(h, nats)}
			lines = append(lines, line)
		}
	}
	head := []string{"Measurement", "Client", "quorum", kafka.title, etcd.title, nats.title}
	return markdown(head, lines, 2) + "\n" + r.setup.caption()
}

// slowestCommand returns what follows our figure in the row of put, because no other command
// that writes is faster.
func (r *results) slowestCommand(h highlight) string {
	value, measured := r.median(deletion, h.ours.system)
	if h.row.label != command.label || !measured {
		return ""
	}
	return fmt.Sprintf(" (the slowest command: %s)", number(value))
}

func (r *results) peerCell(h highlight, peer column) string {
	if r.level(h.row, h.ours, peer) {
		return r.medianWith(h.row, peer, " "+levelMark)
	}
	return r.medianWith(h.row, peer, "")
}

// kafkaCell has Kafka's figure with its defaults. For writes, it adds that with a flush for each, as
// in the other systems.
func (r *results) kafkaCell(h highlight) string {
	text, flushing := r.peerCell(h, kafka), r.peerCell(h, kafkaFlush)
	if strings.HasPrefix(h.row.scenario, "writers=") && flushing != notMeasured {
		return fmt.Sprintf("%s (flushing: %s)", text, flushing)
	}
	return text
}
