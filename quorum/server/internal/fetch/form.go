package fetch

import (
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Form is the form in which a consumer gets the log.
//
// Besides records, the log has control batches for elections and groups, and empty batches from compaction and restores. They
// are far more common than on a Kafka topic, and not every client can handle them. The rule is that a reader below the
// topic's end always advances:
//
//   - Some Kafka clients advance only by records, whatever their Fetch version. So each of them gets at least one record at or
//     after its offset, whatever its byte limit. Only quorum/client, which must tell compaction from other gaps, gets every batch.
//   - librdkafka commits the offsets of control records, even those that follow records which it discards when it closes. Its software
//     name is configurable, so no Kafka client gets a control batch while a record is left before the end.
//   - Some clients below Fetch version 11 deliver control records as data, or crash on two empty batches in a row. Their responses
//     have only batches with records.
//   - Rarely, no record is left before the end: after an election in opaque mode, or the restore of an empty topic. An older
//     client then gets one empty batch that reaches the end, unless it may be kafka-go, for which the topic ends at its offset.
type Form uint8

const (
	// AsStored is for quorum/client from Fetch version 11 on, and for observers.
	AsStored Form = iota
	// WithRecord skips ahead to the next record if the response would have none, and leaves out the control batches. If no record
	// is left, it is AsStored. It is for all other clients of those versions.
	WithRecord
	// WithoutGaps replaces each control batch by an empty batch. It is for quorum/client below version 11, which takes a gap
	// for compaction.
	WithoutGaps
	// OnlyRecords is for older clients.
	OnlyRecords
	// NeverEmpty is OnlyRecords without the final empty batch.
	NeverEmpty
)

// keepsBytes reports whether the response has only stored batches, which can be sent from their file.
func (f Form) keepsBytes() bool { return f == AsStored || f == WithRecord }

// AtEnd adapts a response without records to a Fetch from that offset.
func (f Form) AtEnd(resp *wire.ClientFetchResponse, offset int64) *wire.ClientFetchResponse {
	if resp.Error == raft.NoError && f == NeverEmpty {
		resp.HighWatermark = offset
	}
	return resp
}

// withoutTurn adapts the response to a consumer whose records have had no turn yet. kafka-go would take an empty response for
// the end of the topic or lose its offset, so it gets an error that every client retries.
func (f Form) withoutTurn(resp *wire.ClientFetchResponse) *wire.ClientFetchResponse {
	if f == NeverEmpty {
		resp.Error = raft.NotLeaderOrFollower
	}
	return resp
}

// read returns the batches of a range that ends at the offset end. Only NeverEmpty may return none.
func (f Form) read(reader replica.Reader, records *replica.Range, end int64) ([]byte, error) {
	if f == OnlyRecords || f == NeverEmpty {
		raw, err := reader.ReadRecords(records)
		if err != nil || len(raw) > 0 || f == NeverEmpty {
			return raw, err
		}
		records = records.Between(end-1, end)
	}
	raw, err := reader.Read(records, nil)
	if !f.keepsBytes() {
		raw = record.HideControl(raw)
	}
	return raw, err
}
