package remote

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// This file has advice for users who bring habits or data from etcd, Consul, NATS and kcat.

// warn prints a hint, unless it is empty.
func warn(e *Env, hint string) {
	if hint != "" {
		fmt.Fprintln(e.Stderr, "warning:", hint)
	}
}

// patternHint is for an argument that matched no key. It is empty unless the argument has a wildcard.
func patternHint(arg, command string) string {
	i := strings.IndexAny(arg, "*?>")
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("%q is taken literally, not as a pattern; for all keys with a prefix use %s %s", arg, command, shellquote.Word(arg[:i]))
}

// emptyTableHint is patternHint if the table has no keys.
func emptyTableHint(t *client.Table, prefix, command string) string {
	for range t.List(prefix) {
		return ""
	}
	return patternHint(prefix, command)
}

// missingKeyHint is for a key that does not exist. The table has the keys that start with it.
func missingKeyHint(t *client.Table, key, command string) string {
	folder := strings.TrimSuffix(key, "/") + "/" // "user1" must not lead to the deletion of "user10"
	for found := range t.List(folder) {
		return fmt.Sprintf("%q is a prefix of keys such as %q; for all of them use %s %s", key, found.Key, command, shellquote.Word(folder))
	}
	return patternHint(key, command)
}

// valueHint is for the VALUE argument @FILE, which Consul replaces by the content of the file.
func valueHint(e *Env, value string) string {
	name, ok := strings.CutPrefix(value, "@")
	if !ok || name == "" {
		return ""
	}
	if _, err := e.FS.Stat(name); err != nil {
		return ""
	}
	return fmt.Sprintf("the value is the text %q; to store the content of that file use --value-file %s", value, shellquote.Word(name))
}

var errDashValue = errors.New(`the VALUE "-" does not read standard input: use --value-file -, or add </dev/null to store a dash`)

// exports describes the JSON of other programs: a field that identifies it, and a jq filter that converts it.
var exports = []struct{ field, source, filter string }{
	{"flags", "consul kv export", `.[] | {key, valueBase64: .value}`},
	{"header", "etcdctl get -w json", `.kvs[] | {keyBase64: .key, valueBase64: (.value // "")}`},
	{"mod_revision", "etcdctl get -w json", `.kvs[] | {keyBase64: .key, valueBase64: (.value // "")}`},
	{"payload", "kcat -J", `{"key": .key, "value": .payload}`},
}

// exportError returns how to convert a JSON object that another program has written, or nil if it is not recognized.
func exportError(raw []byte) error {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(raw, &fields) // any other value has no fields
	for _, export := range exports {
		if fields[export.field] != nil {
			return fmt.Errorf("it looks like the output of %s: convert that with %s", export.source, shellquote.Command("jq %s", export.filter))
		}
	}
	return nil
}
