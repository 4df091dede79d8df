package main

import "fmt"

var serveColumns = []column{{system: "ours", title: "`quorum serve`", client: "HTTP"}, {system: "consul", title: "Consul"}}

var serveTable = table{name: "serve", rows: []row{
	figure(serveColumns, "http=calls", "put-ms", "A put with one caller, median, ms"),
	figure(serveColumns, "http=calls", "get-ms", "A get with one caller, median, ms"),
	figure(serveColumns, "http=calls", "stale-ms", "A stale get with one caller, median, ms"),
	figure(serveColumns, "http=calls", "cas-ms", "A get and a compare-and-set with one caller, median, ms"),
	figure(serveColumns, "http=calls", "put/s", "Puts per second with 64 callers"),
	figure(serveColumns, "http=calls", "get/s", "Gets per second with 64 callers"),
	figure(serveColumns, "http=calls", "stale/s", "Stale gets per second with 64 callers"),
	figure(serveColumns, "http=calls", "cas/s", "Gets and compare-and-sets per second with 64 callers"),
	figure(serveColumns, "http=calls", "delivery-all-ms", "Time until all of 100 watchers have a write, ms"),
	figure(serveColumns, "http=calls", "agent-MiB", "The sidecar's or agent's memory after these, MiB"),

	figure(serveColumns, "http=large", "delivery-all-ms", "With 200,000 keys: time until all of 1,000 watchers have a write, ms"),
	figure(serveColumns, "http=large", "put-ms", "With those keys and watchers: a put of another key, median, ms"),
	figure(serveColumns, "http=large", "get-ms", "With those keys and watchers: a get, median, ms"),
	figure(serveColumns, "http=large", "agent-MiB", "With those keys and watchers: the sidecar's or agent's memory, MiB"),
	figure(serveColumns, "http=large", "leader-MiB", "With those keys and watchers: the leader's memory, MiB"),
}}

// serveBlock returns the block of `make bench-serve`.
func (r *results) serveBlock() string {
	text := r.table(serveTable)
	if text == "" {
		return ""
	}
	return fmt.Sprintf("%s\n%sThe peer is Consul %s.\n", text, r.setup.caption(), r.setup["consul"])
}
