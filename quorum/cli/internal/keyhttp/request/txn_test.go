package request

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const getA = `{"KV": {"Verb": "get", "Key": "a"}}`

var acceptedBodies = map[string][]Operation{
	"null":   nil,
	" [ ]\n": nil,
	// Go's client sends every field.
	`[{"KV": {"Verb": "cas", "Key": "a", "Value": "MQ==", "Flags": 0, "Index": 7, "Session": "", "Namespace": "default"},
	   "Node": null, "Service": null, "Check": null}]`: {{Verb: CAS, Key: "a", Value: []byte("1"), Index: 7}},
	`[{"kv": {"verb": "delete-tree", "value": null}}, ` + getA + "]": {{Verb: DeleteTree}, {Verb: Get, Key: "a"}},
	"[" + strings.Repeat(getA+",", MaxOperations-1) + getA + "]":     slices.Repeat([]Operation{{Verb: Get, Key: "a"}}, MaxOperations),
}

func TestParseOperationsAccepts(t *testing.T) {
	for body, want := range acceptedBodies {
		got, err := ParseOperations([]byte(body))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%.200q: %v (-want +got):\n%s", body, err, diff)
		}
	}
}

var refusedBodies = []struct {
	body   string
	status int
	text   string
}{
	{"", 400, "JSON array"},
	{getA, 400, "JSON array"},
	{"[" + getA, 400, "not closed"},
	{"[" + getA + "}", 400, "not closed"},
	{"[" + getA + ",]", 400, "operation 1"},
	{"[][]", 400, "goes on"},
	{"[" + strings.Repeat(getA+",", MaxOperations) + "never parsed", 413, "128"},
	{`[{"KV": {"Verb": "set", "Key": "a", "Value": "not base64"}}]`, 400, "base64"},
	{`[{"KV": {"Verb": "cas", "Key": "a", "ModifyIndex": 7}}]`, 400, `unknown field "ModifyIndex"`},
	{`[{"KV": {"Verb": "cas", "Key": "a", "Index": -1}}]`, 400, "Index"},
	{`[{"KV": {"Verb": "put", "Key": "a"}}]`, 400, `"set"`},
	{`[{"KV": {"Verb": "delete"}}]`, 400, "a key"},
	{`[{"KV": {"Verb": "set", "Key": "` + "\xff" + `"}}]`, 400, "UTF-8"},
	{`[{"KV": {"Verb": "set", "Key": "a", "Namespace": "team"}}]`, 400, "namespace"},
	{`[{"KV": {"Verb": "set", "Key": "a", "Partition": "p"}}]`, 400, "partition"},
	{`[{"KV": {"Verb": "set", "Key": "a", "Flags": 1}}]`, 501, "flags"},
	{`[{"KV": {"Verb": "set", "Key": "a", "Session": "id"}}]`, 501, "sessions"},
	{`[{"KV": {"Verb": "lock", "Key": "a"}}]`, 501, "locks"},
	{`[{"KV": {"Verb": "get", "Key": "a"}, "Node": {"Verb": "get"}}]`, 501, "only KV"},
	{`[null]`, 501, "only KV"},
}

func TestParseOperationsRefuses(t *testing.T) {
	for _, c := range refusedBodies {
		_, err := ParseOperations([]byte(c.body))
		expectError(t, c.body, err, c.status, c.text)
	}
}

func FuzzParseOperations(f *testing.F) {
	for body := range acceptedBodies {
		f.Add([]byte(body))
	}
	for _, c := range refusedBodies {
		f.Add([]byte(c.body))
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		ops, err := ParseOperations(body)
		if err != nil {
			expectRefusal(t, err)
			return
		}

		var whole []struct{ KV *Operation }
		if err := json.Unmarshal(body, &whole); err != nil || len(whole) != len(ops) || len(ops) > MaxOperations {
			t.Fatalf("got %d operations, and decoding the body as a whole gives %d (%v)", len(ops), len(whole), err)
		}
		for i, op := range ops {
			if !cmp.Equal(&op, whole[i].KV) || !slices.Contains(servedVerbs, op.Verb) || (op.Key == "" && !op.OnTree()) {
				t.Fatalf("operation %d is %+v, and decoding the body as a whole gives %+v", i, op, whole[i].KV)
			}
		}
	})
}
