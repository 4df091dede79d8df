package main

import (
	"errors"
	"fmt"
	"slices"
)

// tlsUnit is in the result of each round with TLS. In such a round, our clients log in with a password.
const tlsUnit = "tls"

// lacksTLS reports whether any figure of the row is from a round without TLS.
func (r *results) lacksTLS(of row) bool {
	return slices.ContainsFunc(of.columns, func(c column) bool {
		values := r.values[turn{scenario: of.scenario, system: c.system}]
		return len(values[tlsUnit]) < len(values[of.unit])
	})
}

// tlsNote is empty if all the rows have TLS, which the pages name as the rule.
func (r *results) tlsNote(rows ...row) string {
	if slices.ContainsFunc(rows, r.lacksTLS) {
		return " (without TLS)"
	}
	return ""
}

func (r *results) label(of row) string { return of.label + r.tlsNote(of) }

// mayLackTLS reports whether the row compares Kafka, NATS or the floor, even if that system has failed.
func (r *results) mayLackTLS(of row) bool {
	return slices.ContainsFunc([]column{kafka, kafkaFlush, nats, floor}, func(c column) bool {
		return r.rounds[turn{scenario: of.scenario, system: c.system}] > 0
	})
}

// checkDefaults refuses results in which a row lacks the TLS that it must have, or that lack a highlight.
func (r *results) checkDefaults() error {
	var problems []error
	for _, t := range tables {
		for _, each := range t.rows {
			if r.lacksTLS(each) && !r.mayLackTLS(each) {
				problems = append(problems, measureAgain(each, "lacks TLS"))
			}
		}
	}
	for _, h := range highlights {
		for _, c := range []column{h.ours, etcd} {
			if _, measured := r.median(h.row, c.system); !measured {
				problems = append(problems, measureAgain(h.row, "has no figure of "+c.title))
			}
		}
	}
	return errors.Join(problems...)
}

func measureAgain(of row, problem string) error {
	return fmt.Errorf("the row %q %s: run sudo make bench-release ONLY=%s", of.label, problem, of.scenario)
}
