package remote

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// maxJSON limits one record as JSON: the largest record, with every byte as \ufffd and again in base64.
const maxJSON = 8 * client.MaxRecordBytes

// jsonInput is a record of --input json. Offset and epoch are accepted and ignored: the leader assigns them.
type jsonInput struct {
	Offset, Epoch json.RawMessage
	Timestamp     *int64
	jsonPair
	Headers []jsonPair
}

// jsonPair is the key and value of a record or header.
type jsonPair struct {
	Key, Value             optional
	KeyBase64, ValueBase64 []byte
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
		return errors.New("expected text in quotes, or null: jq's tojson turns other values into text")
	}
	if s != nil {
		o.bytes = []byte(*s)
	}
	return nil
}

// readJSON yields the records of a stream of JSON objects or of one array, as `quorum read -o json` and jq write them.
func readJSON(in io.Reader) iter.Seq2[input, error] {
	return func(yield func(input, error) bool) {
		begin := bufio.NewReader(decodeText(in))
		budget := &budgetReader{in: begin, left: maxJSON}
		values := json.NewDecoder(budget)
		array, err := beginsArray(begin)
		if array && err == nil {
			_, err = values.Token()
		}
		for number := 1; err == nil; number++ {
			if array && !values.More() {
				err = endOfArray(values)
				break
			}
			var raw json.RawMessage
			err = values.Decode(&raw)
			if array && isCutOff(err) {
				err = errNoEnd
				break
			}
			if errors.Is(err, io.EOF) {
				break
			}
			budget.left = maxJSON
			var r client.Record
			if err == nil {
				r, err = recordOfJSON(raw)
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

// budgetReader fails after it has read a given number of bytes, so that the JSON decoder cannot buffer
// an endless value.
type budgetReader struct {
	in   io.Reader
	left int
}

func (b *budgetReader) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, errors.New("it is longer than any record: is it the right file?")
	}
	n, err := b.in.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}

var errNoEnd = errors.New("the array has no end: is the input complete?")

// isCutOff reports whether the decoder has met the end of its input. Its error depends on the position and on the version of Go.
func isCutOff(err error) bool {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return syntax.Error() == "unexpected end of JSON input"
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// endOfArray checks that the array is closed and that nothing follows it.
func endOfArray(values *json.Decoder) error {
	if _, err := values.Token(); isCutOff(err) {
		return errNoEnd
	} else if err != nil {
		return err
	}
	if _, err := values.Token(); !errors.Is(err, io.EOF) {
		return errors.New("something follows the array, and was not read: expected one array, or a stream of records (jq '.[]' makes one)")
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

func recordOfJSON(raw []byte) (r client.Record, err error) {
	if err := checkLossless(raw); err != nil {
		return r, err
	}
	var v jsonInput
	strict := json.NewDecoder(bytes.NewReader(raw))
	strict.DisallowUnknownFields()
	if err := strict.Decode(&v); err != nil {
		return r, cmp.Or(exportError(raw), explainJSONError(err))
	}
	switch {
	case !v.Key.given && v.KeyBase64 == nil:
		return r, errors.New(`there is no "key": expected text, or null`)
	case !v.Value.given && v.ValueBase64 == nil:
		return r, errors.New(`there is no "value": expected text, or null to delete the key`)
	}
	if r.Key, r.Value, err = v.bytes(); err != nil {
		return r, err
	}
	if v.Timestamp != nil {
		// The client replaces Go's zero time by the current time. Adding a nanosecond avoids that, and does
		// not change the record, which stores only milliseconds.
		r.Timestamp = time.UnixMilli(*v.Timestamp)
		if r.Timestamp.IsZero() {
			r.Timestamp = r.Timestamp.Add(time.Nanosecond)
		}
	}
	for _, h := range v.Headers {
		key, value, err := h.bytes()
		if err != nil {
			return r, fmt.Errorf("header: %w", err)
		}
		r.Headers = append(r.Headers, client.Header{Key: string(key), Value: value})
	}
	// A record with an offset is a copy from another log. Drop its conditions, which refer to offsets of
	// that log.
	if v.Offset != nil {
		r.Headers = slices.DeleteFunc(r.Headers, func(h client.Header) bool {
			return h.Key == client.HeaderIfUnchangedSince || h.Key == client.HeaderAlsoUnchanged
		})
	}
	return r, nil
}

func (p jsonPair) bytes() (key, value []byte, err error) {
	if key, err = p.Key.or(p.KeyBase64, "key"); err == nil {
		value, err = p.Value.or(p.ValueBase64, "value")
	}
	return key, value, err
}

// or returns the bytes of the base64 field if they are given, and otherwise those of the text field o.
// If both are given they must match, so that a user's edit of the text is not silently lost.
func (o optional) or(exact []byte, name string) ([]byte, error) {
	if exact == nil {
		return o.bytes, nil
	}
	if o.bytes != nil && string(o.bytes) != string(bytes.Runes(exact)) {
		return nil, fmt.Errorf(`"%s" and "%sBase64" differ: remove one of them`, name, name)
	}
	return exact, nil
}

// jsonEscape matches each escape sequence of a string. The group captures half of a surrogate pair that stands alone.
var jsonEscape = regexp.MustCompile(`(?i)\\(?:ud[89ab]..\\ud[c-f]..|(ud[89a-f]..)|.)`)

// checkLossless rejects valid JSON of which encoding/json would silently drop or replace a part.
func checkLossless(raw []byte) error {
	if !utf8.Valid(raw) {
		return errors.New(`it is not UTF-8: convert it with iconv, or put binary data into "keyBase64" and "valueBase64"`)
	}
	if bytes.Contains(raw, []byte(`\ud`)) || bytes.Contains(raw, []byte(`\uD`)) {
		for rest := raw; ; {
			m := jsonEscape.FindSubmatchIndex(rest)
			if m == nil {
				break
			}
			if m[2] >= 0 {
				return fmt.Errorf(`%s is half of a surrogate pair, which UTF-8 cannot hold: use "valueBase64"`, rest[m[0]:m[1]])
			}
			rest = rest[m[1]:]
		}
	}
	tokens := json.NewDecoder(bytes.NewReader(raw))
	tokens.UseNumber()
	return checkFieldsOnce(tokens)
}

// checkFieldsOnce reads one value, and rejects an object with a repeated field.
func checkFieldsOnce(tokens *json.Decoder) error {
	open, err := tokens.Token()
	if _, nested := open.(json.Delim); err != nil || !nested {
		return err
	}
	seen := map[string]bool{}
	for tokens.More() {
		if open == json.Delim('{') {
			name, err := tokens.Token()
			if err != nil {
				return err
			}
			folded := strings.ToLower(name.(string))
			if seen[folded] {
				return fmt.Errorf("the field %.40q appears twice", name)
			}
			seen[folded] = true
		}
		if err := checkFieldsOnce(tokens); err != nil {
			return err
		}
	}
	_, err = tokens.Token()
	return err
}

// explainJSONError replaces the names of Go types by what the field must be.
func explainJSONError(err error) error {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	switch field := strings.ToLower(wrong.Field); {
	case strings.HasSuffix(field, "base64"):
		return errors.New(`"keyBase64" and "valueBase64" must be text in base64`)
	case strings.HasPrefix(field, "headers"):
		return errors.New(`"headers" must be a list such as [{"key":"a","value":"1"}]: jq's to_entries makes one from an object`)
	case field == "timestamp":
		return errors.New(`"timestamp" must be a whole number of milliseconds since 1970`)
	default:
		return errors.New(`expected an object such as {"key":"a","value":"1"}`)
	}
}
