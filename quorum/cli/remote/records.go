package remote

import (
	"fmt"
	"unicode/utf8"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// record is a record as JSON. Bytes that are not UTF-8 appear twice: as readable text with replacement
// characters, and in base64.
type record struct {
	Offset      int64          `json:"offset"`
	Epoch       int32          `json:"epoch"`
	Timestamp   int64          `json:"timestamp"` // milliseconds since 1970
	Key         *string        `json:"key"`
	KeyBase64   []byte         `json:"keyBase64,omitempty"`
	Value       *string        `json:"value"` // null: the key is deleted
	ValueBase64 []byte         `json:"valueBase64,omitempty"`
	Headers     []recordHeader `json:"headers,omitempty"`
}

type recordHeader struct {
	Key         string  `json:"key"`
	KeyBase64   []byte  `json:"keyBase64,omitempty"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"valueBase64,omitempty"`
}

func jsonOf(r client.Record) record {
	out := record{Offset: r.Offset, Epoch: r.Epoch, Timestamp: r.Timestamp.UnixMilli()}
	out.Key, out.KeyBase64 = textAnd64(r.Key)
	out.Value, out.ValueBase64 = textAnd64(r.Value)
	for _, h := range r.Headers {
		header := recordHeader{Key: h.Key}
		_, header.KeyBase64 = textAnd64([]byte(h.Key))
		header.Value, header.ValueBase64 = textAnd64(h.Value)
		out.Headers = append(out.Headers, header)
	}
	return out
}

func textAnd64(b []byte) (*string, []byte) {
	if b != nil && !utf8.Valid(b) {
		return program.TextOrNil(b), b
	}
	return program.TextOrNil(b), nil
}

// lineOf is a record as a line of text.
func lineOf(r client.Record) string {
	line := ""
	if r.Key != nil {
		line = program.QuoteText(r.Key, true)
	}
	if r.Value != nil {
		line += "\t" + program.QuoteText(r.Value, false)
	}
	return line + "\n"
}

// input is a record to append, with its position in the input.
type input struct {
	client.Record
	unit   string // what the position counts: "line" or "record"
	number int    // the position, from 1; 0: the record was given on the command line
}

// inputError is an error at a position in the input.
type inputError struct {
	unit   string // "line" or "record"
	number int
	err    error
}

func (e *inputError) Error() string { return fmt.Sprintf("%s %d: %v", e.unit, e.number, e.err) }
func (e *inputError) Unwrap() error { return e.err }
