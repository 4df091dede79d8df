package sim

import "testing"

// serveBugs are in quorum serve. Their finds are parts of the failure messages of its TestHistories.
var serveBugs = []planted{
	{
		name: "a read with an index does not sync", within: 20, finds: []string{"not linearizable"},
		edits: []edit{{
			file: "cli/internal/keyhttp/read.go",
			old:  "	if !acceptsStale(r, status) {", new: "	if !acceptsStale(r, status) && (!BUG || r.Index == 0) {",
		}},
	},
	{
		name: "a recursive delete has no conditions", within: 20, finds: []string{"half of a transaction", "not linearizable"},
		edits: []edit{{
			file: "cli/internal/keyhttp/txn.go",
			old:  "	for _, key := range keys {\n", new: "	for _, key := range keys {\n		if BUG {\n			a.delete(key)\n			continue\n		}\n",
		}},
	},
	{
		name: "a recursive delete does not sync", within: 20, finds: []string{"not linearizable"},
		edits: []edit{{file: "cli/internal/keyhttp/txn.go", old: "	if hasTree {", new: "	if hasTree && !BUG {"}},
	},
	{
		name: "a deletion wakes no watcher", within: 20, finds: []string{"has missed a change"},
		edits: []edit{{
			file: "cli/internal/keyhttp/store.go",
			old:  "			case err != nil:", new: "			case err != nil, BUG && event.Kind == client.EventDelete:",
		}},
	},
	{
		name: "a deletion does not raise the index", within: 20, finds: []string{"two contents"},
		edits: []edit{{file: "cli/internal/keyhttp/index.go", old: "	if s.Tree || !r.found {", new: "	if (s.Tree && !BUG) || !r.found {"}},
	},
	{
		name: "an unknown outcome gets 503", within: 20, finds: []string{"not linearizable"},
		edits: []edit{{
			file: "cli/internal/keyhttp/errors.go",
			old:  "		return http.StatusGatewayTimeout\n",
			new:  "		if BUG {\n			return http.StatusServiceUnavailable\n		}\n		return http.StatusGatewayTimeout\n",
		}},
	},
}

func TestBugsOfServeAreFound(t *testing.T) {
	needs(t, flagBugs, "make sim-bugs-worlds")
	binary := buildWith(t, plantAll(t, serveBugs), "../cli/internal/keyhttp")
	for _, b := range serveBugs {
		t.Run(b.name, func(t *testing.T) { findInWorlds(t, binary, "^TestHistories$", b) })
	}
}
