package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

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
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"valueBase64,omitempty"`
}

func jsonOf(r client.Record) record {
	out := record{Offset: r.Offset, Epoch: r.Epoch, Timestamp: r.Timestamp.UnixMilli()}
	out.Key, out.KeyBase64 = textAnd64(r.Key)
	out.Value, out.ValueBase64 = textAnd64(r.Value)
	for _, h := range r.Headers {
		header := recordHeader{Key: h.Key}
		header.Value, header.ValueBase64 = textAnd64(h.Value)
		out.Headers = append(out.Headers, header)
	}
	return out
}

func textAnd64(b []byte) (*string, []byte) {
	if b != nil && !utf8.Valid(b) {
		return text(b), b
	}
	return text(b), nil
}

func text(b []byte) *string {
	if b == nil {
		return nil
	}
	return new(string(b))
}

// lineOf is a record as a line of text.
func lineOf(r client.Record) string {
	line := ""
	if r.Key != nil {
		line = quoteText(r.Key, true)
	}
	if r.Value != nil {
		line += "\t" + quoteText(r.Value, false)
	}
	return line + "\n"
}

// input is a record to append, with its position in the input.
type input struct {
	client.Record
	unit   string // line or record
	number int    // 0: it was given on the command line
}

// inputError is an error at a position in the input.
type inputError struct {
	unit   string // line or record
	number int
	err    error
}

func (e *inputError) Error() string { return fmt.Sprintf("%s %d: %v", e.unit, e.number, e.err) }
func (e *inputError) Unwrap() error { return e.err }

// maxLine limits a line: the largest record, with every byte escaped as \xff.
const maxLine = 4 * client.MaxRecordBytes

// readLines yields the records of lines of text. Lines that look empty are skipped: a spreadsheet writes tabs for an empty row.
func readLines(in io.Reader) iter.Seq2[input, error] {
	return func(yield func(input, error) bool) {
		lines := bufio.NewScanner(decodeText(in))
		lines.Buffer(make([]byte, 64<<10), maxLine)
		number := 0
		for lines.Scan() {
			number++
			if len(bytes.TrimSpace(lines.Bytes())) == 0 {
				continue
			}
			r, err := recordOfLine(lines.Bytes())
			if err != nil {
				err = &inputError{"line", number, err}
			}
			if !yield(input{r, "line", number}, err) || err != nil {
				return
			}
		}
		if err := lines.Err(); err != nil {
			if errors.Is(err, bufio.ErrTooLong) {
				err = errors.New("it is longer than any record: want KEY, a tab, VALUE in each line; --value-file takes a whole file as one value")
			}
			yield(input{}, &inputError{"line", number + 1, err})
		}
	}
}

func recordOfLine(line []byte) (client.Record, error) {
	key, value, hasValue := bytes.Cut(line, []byte{'\t'})
	if len(key) == 0 {
		return client.Record{}, errors.New("the key is empty: want KEY, a tab, VALUE")
	}
	r := client.Record{Key: unquoteBytes(key, true)}
	if hasValue {
		r.Value = unquoteBytes(value, false)
	}
	return r, nil
}

// unquoteBytes returns a copy, because the line's buffer is reused. It never returns nil, which would
// be a tombstone.
func unquoteBytes(b []byte, key bool) []byte {
	if bytes.HasPrefix(b, []byte("$'")) {
		if raw, ok := unquoteText(string(b), key); ok {
			return []byte(raw)
		}
	}
	return append([]byte{}, b...)
}

// decodeText skips a byte order mark, and decodes the UTF-16 that Windows shells write.
func decodeText(in io.Reader) io.Reader {
	begin := bufio.NewReader(in)
	mark, _ := begin.Peek(3) // the next read returns the error again
	switch {
	case bytes.HasPrefix(mark, []byte("\ufeff")):
		_, _ = begin.Discard(3)
	case bytes.HasPrefix(mark, []byte{0xff, 0xfe}), bytes.HasPrefix(mark, []byte{0xfe, 0xff}):
		return transform.NewReader(begin, unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder())
	}
	return begin
}

// jsonInput is a record of --input json. Offset and epoch are accepted and ignored: the leader assigns
// them.
type jsonInput struct {
	Offset, Epoch json.RawMessage
	Timestamp     *int64
	Key           optional
	KeyBase64     []byte
	Value         optional
	ValueBase64   []byte
	Headers       []recordHeader
}

// optional distinguishes null from a missing field, so that a misspelt "value" does not delete a key.
type optional struct {
	given bool
	bytes []byte
}

func (o *optional) UnmarshalJSON(b []byte) error {
	o.given = true
	var s *string
	if err := json.Unmarshal(b, &s); err != nil {
		return errors.New("want text in quotes, or null: tojson of jq makes text of other values")
	}
	if s != nil {
		o.bytes = []byte(*s)
	}
	return nil
}

// readJSON yields the records of a stream of JSON objects or of one array, as `quorum read -o json`
// and jq write them.
func readJSON(in io.Reader) iter.Seq2[input, error] {
	return func(yield func(input, error) bool) {
		begin := bufio.NewReader(decodeText(in))
		values := json.NewDecoder(begin)
		values.DisallowUnknownFields()
		array, err := beginsArray(begin)
		if array && err == nil {
			_, err = values.Token()
		}
		for number := 1; err == nil; number++ {
			if array && !values.More() {
				err = endOfArray(values)
				break
			}
			var value jsonInput
			if err = values.Decode(&value); errors.Is(err, io.EOF) {
				if array {
					err = errNoEnd
				}
				break
			}
			var r client.Record
			if err == nil {
				r, err = value.record()
			}
			if err != nil {
				yield(input{}, &inputError{"record", number, err})
				return
			}
			if !yield(input{r, "record", number}, nil) {
				return
			}
		}
		if err != nil && !errors.Is(err, io.EOF) {
			yield(input{}, err)
		}
	}
}

var errNoEnd = errors.New("the array has no end: is the input whole?")

// endOfArray checks that the array is closed and that nothing follows it.
func endOfArray(values *json.Decoder) error {
	if _, err := values.Token(); errors.Is(err, io.EOF) {
		return errNoEnd
	} else if err != nil {
		return err
	}
	if _, err := values.Token(); !errors.Is(err, io.EOF) {
		return errors.New("something follows the array, and was not read: want one array, or records one after the other (jq '.[]' makes them of arrays)")
	}
	return nil
}

func beginsArray(in *bufio.Reader) (bool, error) {
	for {
		b, err := in.ReadByte()
		switch {
		case err != nil:
			return false, err
		case bytes.IndexByte([]byte(" \t\r\n"), b) >= 0:
			continue
		}
		return b == '[', in.UnreadByte()
	}
}

func (v jsonInput) record() (client.Record, error) {
	r := client.Record{Key: v.Key.bytes, Value: v.Value.bytes}
	if v.KeyBase64 != nil {
		r.Key = v.KeyBase64
	} else if !v.Key.given {
		return r, errors.New(`there is no "key": want text, or null`)
	}
	if v.ValueBase64 != nil {
		r.Value = v.ValueBase64
	} else if !v.Value.given {
		return r, errors.New(`there is no "value": want text, or null to delete the key`)
	}
	if v.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*v.Timestamp)
	}
	for _, h := range v.Headers {
		header := client.Header{Key: h.Key, Value: h.ValueBase64}
		if h.ValueBase64 == nil && h.Value != nil {
			header.Value = []byte(*h.Value)
		}
		r.Headers = append(r.Headers, header)
	}
	return r, nil
}
