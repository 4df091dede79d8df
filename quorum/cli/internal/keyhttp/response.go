package keyhttp

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyhttp/request"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// The functions of this file ignore the errors of writes, which only mean that the client is gone.

// flushBytes is how much of an array is collected for one write.
const flushBytes = 32 << 10

// pair is an entry as Consul's clients get it.
type pair struct {
	key   string
	value []byte
	index uint64
}

func pairOf(e client.Entry, base indexBase) pair {
	return pair{key: e.Key, value: e.Value, index: base.at(e.Offset)}
}

// writeResult writes the body of a read that has found something.
func writeResult(w http.ResponseWriter, r request.Read, got result) {
	switch r.Form {
	case request.AsRaw:
		w.Header().Set("Content-Type", "text/plain")
		w.Header().Set("Content-Security-Policy", "sandbox")
		for e := range got.entries() {
			w.Header().Set("Content-Length", strconv.Itoa(len(e.Value)))
			_, _ = w.Write(e.Value)
		}
	case request.AsKeys:
		writeArray(w, cutKeys(got.entries(), len(r.Key), r.Separator), indentIf(r.Pretty, appendString))
	case request.AsPairs:
		appendEntry := func(b []byte, e client.Entry) []byte { return appendPair(b, pairOf(e, got.base)) }
		writeArray(w, got.entries(), indentIf(r.Pretty, appendEntry))
	}
}

// writeOutcome writes the body of a transaction's response.
func writeOutcome(w io.Writer, t request.Txn, o outcome) {
	if len(o.results) == 0 {
		failures, _ := json.Marshal(o.failures)
		_, _ = io.WriteString(w, `{"Results":null,"Errors":`+string(failures)+`}`)
		return
	}

	appendResult := func(b []byte, p pair) []byte { return append(appendPair(append(b, `{"KV":`...), p), '}') }
	_, _ = io.WriteString(w, `{"Results":`)
	writeArray(w, slices.Values(o.results), indentIf(t.Pretty, appendResult))
	_, _ = io.WriteString(w, `,"Errors":null}`)
}

// cutKeys yields each key up to the first separator after its root, without repetitions.
func cutKeys(entries iter.Seq[client.Entry], rootLength int, separator string) iter.Seq[string] {
	return func(yield func(string) bool) {
		var previous string
		for e := range entries {
			key := e.Key
			if i := strings.Index(key[rootLength:], separator); separator != "" && i >= 0 {
				key = key[:rootLength+i+len(separator)]
			}
			if key != previous && !yield(key) {
				return
			}
			previous = key
		}
	}
}

// encoder appends the JSON of an item.
type encoder[T any] func(b []byte, item T) []byte

// writeArray writes a JSON array in pieces, so that a large listing takes little memory.
func writeArray[T any](w io.Writer, items iter.Seq[T], encode encoder[T]) {
	b := append(make([]byte, 0, 512), '[')
	comma := ""
	for item := range items {
		if len(b) >= flushBytes {
			if _, err := w.Write(b); err != nil {
				return
			}
			b = b[:0]
		}
		b = encode(append(b, comma...), item)
		comma = ","
	}
	_, _ = w.Write(append(b, ']'))
}

func indentIf[T any](pretty bool, encode encoder[T]) encoder[T] {
	if !pretty {
		return encode
	}
	return func(b []byte, item T) []byte {
		const indent = "    "
		out := bytes.NewBuffer(append(b, "\n"+indent...))
		_ = json.Indent(out, encode(nil, item), indent, indent) // fails only for invalid JSON
		return out.Bytes()
	}
}

// appendPair does without package json, which would allocate for each key of a listing.
func appendPair(b []byte, p pair) []byte {
	b = appendString(append(b, `{"LockIndex":0,"Key":`...), p.key)
	b = append(b, `,"Flags":0,"Value":`...)
	if len(p.value) == 0 {
		b = append(b, "null"...)
	} else {
		b = append(base64.StdEncoding.AppendEncode(append(b, '"'), p.value), '"')
	}
	b = strconv.AppendUint(append(b, `,"CreateIndex":`...), p.index, 10)
	b = strconv.AppendUint(append(b, `,"ModifyIndex":`...), p.index, 10)
	return append(b, '}')
}

func appendString(b []byte, s string) []byte {
	isSpecial := func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }
	if strings.ContainsFunc(s, isSpecial) {
		quoted, _ := json.Marshal(s) // never fails for a string
		return append(b, quoted...)
	}
	return append(append(append(b, '"'), s...), '"')
}
