package main

import (
	"fmt"
	"strings"
)

// headline is a sentence of the README. Its two verbs take our figure and that of etcd.
type headline struct {
	highlight
	sentence string
}

// headlines are among the highlights, so each has three rounds. The last one must be the figure in
// which a peer is furthest ahead. A test checks both.
var headlines = []headline{
	{
		highlight: highlight{row: putRate, ours: withTables},
		sentence:  "256 writers in one Go client commit %s writes a second. With etcd they commit %s",
	},
	{
		highlight: highlight{row: killed, ours: withFranzGo},
		sentence:  "If the leader's process crashes, writes resume after %s ms. On its default timeouts, etcd takes %s ms",
	},
	{
		highlight: highlight{row: idleClients(1000), ours: tablesSystem},
		sentence:  "Idle readers cost more than with etcd. 1,000 of our Go clients use %s millicores together, and etcd's use %s",
	},
}

// headlines returns the README's list of figures, and their machine.
func (p published) headlines() string {
	var text strings.Builder
	if files := p.files.filesBlocks()["files-headline"]; files != "" {
		text.WriteString("* " + files)
	}

	r := p.quorum
	for _, h := range headlines {
		sentence := fmt.Sprintf(h.sentence, r.medianWith(h.row, h.ours, ""), r.medianWith(h.row, etcd, ""))
		fmt.Fprintf(&text, "* %s%s.\n", sentence, r.tlsNote(h.row))
	}
	return text.String() + "\n" + r.setup.caption()
}
