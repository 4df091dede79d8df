package record

// Select appends batch b to dst, uncompressed, with only the records for which keep returns true. Everything else that a
// reader sees is unchanged. The result may have no records.
func Select(dst []byte, b Batch, keep func(Record) bool) ([]byte, Header, error) {
	return compact(dst, b, keep, 0, false)
}

// Size is about the number of bytes that the record takes in an uncompressed batch.
func (r Record) Size() int {
	const lengthAndTimestamp = 4
	return lengthAndTimestamp + len(r.tail)
}
