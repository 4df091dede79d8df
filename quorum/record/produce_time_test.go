package record_test

import (
	"bytes"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/batchforms"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

func TestCheckProduceCorrectsTheLargestTimestamp(t *testing.T) {
	for codec := record.None; codec <= record.Zstd; codec++ {
		right, err := record.NewBuilder(20, codec).Append(20, []byte("a"), nil).Append(30, []byte("b"), nil).Append(10, []byte("c"), nil).Build(0, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, claimed := range []int64{-1, 0, 10, 30, 99} {
			raw := batchforms.WithMaxTimestamp(right, claimed)
			b, err := record.CheckProduce(raw, record.Keyed)
			if want, _ := record.ParseHeader(right); err != nil || b.Header != want || !bytes.Equal(raw, right) {
				t.Errorf("%s with %d: %+v, %v, want %+v", codec, claimed, b.Header, err, want)
			}
		}
	}
}
