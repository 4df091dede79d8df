package record

import "encoding/binary"

// Compact appends b to dst with only the records that keep accepts, as Kafka's log cleaner rewrites a batch.
// Offsets, timestamps, epoch and producer fields are unchanged, so the result may have gaps, or no records.
// A compressed batch stays compressed, so that a snapshot is no larger than the log that it replaces.
//
// A batch that has a tombstone and no delete horizon yet gets the given one (milliseconds since 1970). The
// format stores the horizon in place of the base timestamp, so the records' timestamp deltas change.
func Compact(dst []byte, b Batch, horizon int64, keep func(Record) bool) ([]byte, Header, error) {
	tombstone := false
	if !b.HasDeleteHorizon() {
		for r, err := range b.Records() {
			if err != nil {
				return dst, Header{}, err
			}
			tombstone = tombstone || r.Value == nil
		}
	}
	out, h, err := compact(dst, b, keep, horizon, tombstone)
	if err == nil && tombstone && h.Size > MaxSize {
		// The longer deltas do not fit. The tombstones stay until the batch has shrunk.
		out, h, err = compact(dst, b, keep, 0, false)
	}
	if err != nil || b.Codec() == None || h.Count == 0 {
		return out, h, err
	}
	return recompress(out, h, b)
}

// recompress replaces the uncompressed batch h at the end of out, which is what compaction left of source.
func recompress(out []byte, h Header, source Batch) ([]byte, Header, error) {
	start := len(out) - h.Size
	if h.Count == source.Count && h.HasDeleteHorizon() == source.HasDeleteHorizon() && h.MaxTimestamp == source.MaxTimestamp {
		return append(out[:start], source.Raw...), source.Header, nil // unchanged: keep the producer's compression
	}
	records, err := encode(source.Codec(), out[start+HeaderSize:])
	if err != nil {
		return out[:start], Header{}, err
	}
	if HeaderSize+len(records) >= h.Size {
		return out, h, nil
	}
	out = append(out[:start+HeaderSize], records...)
	h.Attributes |= int16(source.Codec())
	h.Size = len(out) - start
	h.CRC = putHeader(out[start:], h)
	return out, h, nil
}

func compact(dst []byte, b Batch, keep func(Record) bool, horizon int64, setHorizon bool) ([]byte, Header, error) {
	h := b.Header
	h.Attributes &^= attrCodec
	if setHorizon {
		h.Attributes |= attrDeleteHorizon
		h.BaseTimestamp = horizon
	}
	h.Count = 0
	var latest int64
	start := len(dst)
	dst = append(dst, make([]byte, HeaderSize)...)
	for r, err := range b.Records() {
		if err != nil {
			return dst[:start], Header{}, err
		}
		if !keep(r) {
			continue
		}
		delta := r.Timestamp - h.BaseTimestamp
		dst = binary.AppendVarint(dst, int64(1+varintLen(delta)+len(r.tail)))
		dst = binary.AppendVarint(append(dst, 0), delta)
		dst = append(dst, r.tail...)
		if latest = max(latest, r.Timestamp); h.Count == 0 {
			latest = r.Timestamp
		}
		h.Count++
	}
	switch {
	case h.Count > 0:
		h.MaxTimestamp = latest
	case setHorizon: // no tombstone is left
		h.Attributes, h.BaseTimestamp = b.Attributes&^attrCodec, b.BaseTimestamp
	}
	h.Size = len(dst) - start
	h.CRC = putHeader(dst[start:], h)
	return dst, h, nil
}
