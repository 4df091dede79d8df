package config

import (
	"fmt"
	"slices"
	"strings"
)

// Render writes a properties file in the order of Keys, so the same values always give the same bytes.
// Because values may contain ${env:NAME}, only the key names are checked here; Parse checks the
// values.
func Render(values map[string]string) ([]byte, error) {
	var unknown []string
	for name := range values {
		if !known(name) {
			unknown = append(unknown, name+suggest(name))
		}
	}
	if len(unknown) > 0 {
		slices.Sort(unknown)
		return nil, fmt.Errorf("unknown key %s", strings.Join(unknown, ", "))
	}
	var b strings.Builder
	for _, k := range keys {
		if v, ok := values[k.Name]; ok {
			fmt.Fprintf(&b, "%s=%s\n", escape(k.Name, true), escape(v, false))
		}
	}
	return []byte(b.String()), nil
}

// Reference returns the syntax that refers to an environment variable in a value. Parse expands it.
func Reference(env string) string { return "${env:" + env + "}" }

// shortType abbreviates the description of a key's values for a table cell.
var shortType = strings.NewReplacer("an integer from ", "", "an integer of at least ", "≥ ", "milliseconds from ", "",
	"milliseconds of at least ", "≥ ", " to ", "–", " or ", ", ")

// Markdown returns the content of docs/configuration.md.
func Markdown() string {
	var b strings.Builder
	b.WriteString(`# Configuration reference

On Kubernetes the operator writes this file, and [spec.config](updates.md#configure-members) sets most keys. You can also run
` + "`quorum run`" + ` on its own. [Run without Kubernetes](standalone.md) has a complete example.

A member reads one file in the syntax of Java's properties: ` + "`key=value`" + `, comments with ` + "`#`" + `, a line continued by ` + "`\\`" + `, a
backslash written as ` + "`\\\\`" + `. It can be up to 1 MiB, in UTF-8 or in UTF-16 with a byte order mark. ` + "`${env:NAME}`" + ` in a value is replaced
by that environment variable. An empty value counts as not set. If a key is unknown or missing, or a value is wrong, the member
does not start, and one line names the key, its value and what is allowed.

TLS and authentication are configured in a separate file, which ` + "`--access-file`" + ` or the environment variable ` + "`QUORUM_ACCESS_FILE`" + `
names. See [Create a quorum](standalone.md#create-a-quorum). If ` + "`QUORUM_RACK_FILE`" + ` names a file, its content overrides ` + "`broker.rack`" + ` and may change
while the member runs. The operator passes its default for ` + "`shutdown.delay.ms` in `QUORUM_SHUTDOWN_DELAY`" + `.

Keys marked (K) have the same name and meaning in Kafka. This page is generated from the code.

| Key | Values | Default | Meaning |
|---|---|---|---|
`)
	for _, k := range keys {
		suffix, def := "", "`"+k.Default+"`"
		if k.Kafka {
			suffix = " (K)"
		}
		if k.Default == "" {
			def = ""
		}
		if k.Required {
			def = "required"
		}
		fmt.Fprintf(&b, "| `%s`%s | %s | %s | %s |\n", k.Name, suffix, shortType.Replace(k.Type), def, k.Doc)
	}
	return b.String()
}
