package record_test

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

func TestJumpSpansTheOffsetsWithoutRecords(t *testing.T) {
	for used, want := range map[int64]int64{0: 1e9, 1: 2e9, 153: 2e9, 1e9: 2e9, 7e9 + 5: 9e9} {
		to := record.JumpTarget(used)
		if to != want {
			t.Errorf("JumpTarget(%d) = %d, want %d", used, to, want)
		}
		next := int64(103)
		for _, raw := range record.Jump(next, to, 7, 1) {
			b, err := record.Parse(raw)
			if err != nil || b.BaseOffset != next || b.Count != 0 || b.Epoch != 7 || b.IsControl() {
				t.Fatalf("at offset %d: %+v, %v", next, b.Header, err)
			}
			next = b.NextOffset()
		}
		if next != to {
			t.Errorf("the batches end at %d, want %d", next, to)
		}
	}
}
