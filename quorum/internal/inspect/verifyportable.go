package inspect

import "github.com/kraft-operator/kraft-operator/quorum/record"

const doNotPortable = "write the keys of this batch again, or delete them (quorum dump --records shows them): " +
	"each member's next snapshot then drops it, after min.compaction.lag.ms. With topic.mode=opaque, move the readers past it"

// maxNotPortable keeps these warnings from using up maxFindings, which would hide damage.
const maxNotPortable = 20

// notPortable collects the batches that some clients cannot read.
type notPortable struct {
	first []Finding
	more  int
}

func (n *notPortable) add(file string, p Part) {
	switch {
	case p.NotPortable == nil:
	case len(n.first) == maxNotPortable:
		n.more++
	default:
		n.first = append(n.first, Finding{File: file, Position: p.Position, Offset: p.Value.(record.Batch).BaseOffset, What: p.NotPortable.Error()})
	}
}

func (l *logVerifier) checkPortable() {
	for _, f := range l.notPortable.first {
		l.find(Warning, f.File, f.Position, f.Offset, doNotPortable, "%s", f.What)
	}
	if more := l.notPortable.more; more > 0 {
		l.find(Warning, l.Name, noPosition, noOffset, noAdvice, "some Kafka clients cannot read %d more batches", more)
	}
}
