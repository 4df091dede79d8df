package wire

import "testing"

func TestEveryTimestampWithoutAMeaningOfItsOwnIsASearch(t *testing.T) {
	for timestamp, want := range map[int64]bool{
		1: true, 0: true, TimestampMax: true, TimestampToBeTiered - 1: true,
		TimestampLatest: false, TimestampEarliest: false, TimestampEarliestHere: false,
		TimestampTiered: false, TimestampToBeTiered: false,
	} {
		if got := (&ListOffsetsRequest{Timestamp: timestamp}).IsSearch(); got != want {
			t.Errorf("IsSearch of timestamp %d is %v, want %v", timestamp, got, want)
		}
	}
}
