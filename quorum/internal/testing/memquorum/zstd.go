package memquorum

import "github.com/kraft-operator/kraft-operator/quorum/record"

// Package record creates its zstd encoder and decoder on first use, and both contain channels. Using a
// channel from one testing/synctest bubble in another is a fatal error. So init compresses and
// decompresses one batch, to create both outside all bubbles.
func init() {
	raw, err := record.NewBuilder(0, record.Zstd).Append(0, nil, make([]byte, 1000)).Build(0, 0)
	if err != nil {
		panic(err)
	}
	batch, err := record.Parse(raw)
	if err != nil {
		panic(err)
	}
	for _, err := range batch.Records() {
		if err != nil {
			panic(err)
		}
	}
}
