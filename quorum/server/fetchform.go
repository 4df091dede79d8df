package server

import (
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// fetchForm is the form in which a consumer gets the log.
//
// Besides records, the log has control batches for elections and groups, and empty batches from compaction and restores. They
// are far more common than on a Kafka topic, and not every client can handle them. The rule is that a reader below the
// topic's end always advances:
//
//   - From Fetch version 11 on, clients skip such batches. A response has at least one batch that ends after the reader's offset.
//   - Some older clients deliver control records as data, crash on two empty batches in a row, or advance only by records. A
//     response has only batches with records, and at least one record at or after the reader's offset, whatever its byte limit.
//   - Rarely, no record is left before the end: after an election in opaque mode, or the restore of an empty topic. An older
//     client then gets one empty batch that reaches the end, unless it may be kafka-go, for which the topic ends at its offset.
type fetchForm uint8

const (
	asStored fetchForm = iota
	// withoutGaps replaces each control batch by an empty batch. It is for quorum/client below version 11, which takes a gap
	// for compaction.
	withoutGaps
	onlyRecords
	// neverEmpty is onlyRecords without the final empty batch.
	neverEmpty
)

// skipsControlSince is the first Fetch version whose clients all skip batches without records.
const skipsControlSince = 11

func (r *request) fetchForm() fetchForm {
	switch {
	case r.Version >= skipsControlSince:
		return asStored
	case r.isOwnClient():
		return withoutGaps
	case r.mayBeKafkaGo():
		return neverEmpty
	default:
		return onlyRecords
	}
}

// read returns the batches of a range that ends at the offset end. Only neverEmpty may return none.
func (f fetchForm) read(records *replica.Range, end int64) ([]byte, error) {
	if f == onlyRecords || f == neverEmpty {
		raw, err := records.ReadRecords()
		if err != nil || len(raw) > 0 || f == neverEmpty {
			return raw, err
		}
		records = records.Between(end-1, end)
	}
	raw, err := records.Read()
	if f != asStored {
		raw = record.HideControl(raw)
	}
	return raw, err
}
